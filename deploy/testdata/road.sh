#!/bin/bash
# Steps of walk_test.go, each run on a host of hosts.sh: road.sh STEP [ARGUMENT...]
# d1 and d2 serve 192.168.2.240 and .241. The control pair k1 and k2 serves .250 and .251.
set -eu
conf=/etc/keepalived/keepalived.conf
case $(hostname) in
d*) vrid=51 net=24 ;;
*) vrid=52 net=25 ;;
esac
case $1 in
serve) # a tutorial's scripts, outside the directories that the default script policy allows
	hostname | cut -c2 >/var/www/html/index.html
	cat >/usr/local/bin/check-nginx <<-E
		#!/bin/sh
		systemctl --quiet is-active nginx || systemctl start nginx || systemctl stop keepalived
	E
	# The program that it leaves in the background keeps the script's output open.
	printf '#!/bin/sh\necho "$1" >>/root/notified-$(hostname)\n[ "$1" != MASTER ] || sleep 600 &\n' >/usr/local/bin/notify
	chmod 755 /usr/local/bin/{check-nginx,notify}
	systemctl enable nginx keepalived
	systemctl start nginx
	;;
template) # the file that a role would keep
	cat <<-E
		# Managed by the role.
		global_defs {
		    script_user root
		    enable_script_security
		}
		vrrp_script nginx {
		    script /usr/local/bin/check-nginx
		    interval 2
		    timeout 20
		}
		vrrp_instance WEB {
		    interface eth0
		    virtual_router_id $vrid
		    priority {{ priority }}
		    advert_int 1
		    authentication {
		        auth_type PASS
		        auth_pass {{ password }}
		    }
		    virtual_ipaddress {
		        192.168.2.${net}0/24
		        {{ '192.168.2.${net}1/24' if second == 'true' else '' }}
		    }
		    track_script {
		        nginx
		    }
		    notify_master "/usr/local/bin/notify MASTER"
		    notify_backup "/usr/local/bin/notify BACKUP"
		    notify_fault "/usr/local/bin/notify FAULT"
		    notify_stop "/usr/local/bin/notify STOP"
		}
	E
	;;
write) # PRIORITY PASSWORD SECOND-VIP
	second=
	[ "$4" = false ] || second=192.168.2.${net}1/24
	bash "$0" template | sed "s/{{ priority }}/$2/; s/{{ password }}/$3/; s|{{ '.*|$second|" >$conf
	;;
role) # the same arguments, and reloaded or restarted; prints the number of changes
	[ "$(cat /srv/format)" = deb ] && manager=apt || manager=dnf
	bash "$0" template >/tmp/keepalived.conf.j2
	cat >/tmp/play.yml <<-E
		- hosts: localhost
		  gather_facts: false
		  tasks:
		    - $manager: {name: keepalived, state: present}
		    - template: {src: keepalived.conf.j2, dest: $conf, mode: "0600", validate: keepalived -t -f %s}
		      notify: apply
		    - systemd: {name: keepalived, state: started, enabled: true}
		  handlers:
		    - name: apply
		      systemd: {name: keepalived, state: $5}
	E
	LC_ALL=C.UTF-8 ANSIBLE_LOCAL_TEMP=/tmp/ansible ANSIBLE_REMOTE_TEMP=/tmp/ansible ansible-playbook /tmp/play.yml \
		-e "priority=$2 password=$3 second=$4 ansible_python_interpreter=/usr/bin/python3" >/tmp/play.log 2>&1 </dev/null ||
		{ cat /tmp/play.log; exit 1; }
	grep -o 'changed=[0-9]*' /tmp/play.log
	;;
owners) # on the client: which host of each pair answers for its two VIPs
	for vip in 240 241 250 251; do
		(curl -sm1 192.168.2.$vip || echo -) >/run/owner-$vip &
	done
	wait
	cat /run/owner-{240,241,250,251} | tr -d '\n'
	;;
remedies) # prints the commands that status and doctor recommend, each as HOST COMMAND
	{ clusterctl status -o json || true; } |
		jq -r --arg host "$(hostname)" '.problems[] | select(.verdict != "HEALTHY") | .remedies[0] // empty |
			"\(.on // $host) \(.command | @sh)"'
	{ clusterctl doctor -o json || true; } |
		jq -r --arg host "$(hostname)" '.. | objects | select(.fix? and .harm != "remark") | "\($host) \(.fix)"'
	;;
esac
