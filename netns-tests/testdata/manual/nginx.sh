#!/bin/sh
# nginx.sh NAME: starts nginx, which answers with the name. Its files are this machine's own.
[ -L /etc/nginx ] && rm /etc/nginx
mkdir -p /etc/nginx /run/nginx
cat >/etc/nginx/nginx.conf <<END
pid /run/nginx.pid;
error_log /run/nginx/error.log;
events {}
http {
	access_log off;
	client_body_temp_path /run/nginx;
	proxy_temp_path /run/nginx;
	fastcgi_temp_path /run/nginx;
	uwsgi_temp_path /run/nginx;
	scgi_temp_path /run/nginx;
	server {
		listen 80;
		location / { return 200 "$1\n"; }
	}
}
END
# Without setsid the terminal can hang up before nginx has detached. nginx then reloads at its next
# signal, which replaces a worker that the page has stopped on purpose.
exec setsid -w nginx -e /run/nginx/error.log
