user=root
if getent passwd prometheus >/dev/null; then user=prometheus; fi
give() { chown -R "$user:" "$dir"; }
if [ ! -f "$conf" ]; then
	give
	echo "$conf does not exist: add $dir/scrape_config.yml to your configuration" >&2
	exit 1
fi

refuse() {
	give
	cp -p "$conf.before-$name" "$conf"
	echo "$1; $conf is unchanged" >&2
	exit 1
}

# add SECTION FILE: inserts FILE at the start of a list in prometheus.yml, with the list's indentation.
add() {
	in=$(sed -n "/^$1:/,/^[a-z]/s/^\( *\)- .*/\1./p" "$conf" | head -n 1)
	in=${in:-  .} # a list may have no indentation at all
	if ! grep -q "^$1:" "$conf"; then printf '\n%s:\n' "$1" >>"$conf"; fi
	if ! grep -q "^$1: *\(#.*\)\{0,1\}$" "$conf"; then
		refuse "$1 in $conf is not a block-style YAML list: add $2 by hand"
	fi
	sed "s/^/${in%.}/" "$2" >"$dir/part"
	sed -i "/^$1:/r $dir/part" "$conf"
	rm "$dir/part"
}
rm -f "$conf.before-$name" # cp would follow a link
cp -p "$conf" "$conf.before-$name"
if ! grep -q "job_name: $name\$" "$conf"; then add scrape_configs "$dir/scrape_config.yml"; fi
if ! grep -q "quorate/quorate.rules.yml\|quorate-.*/quorate.rules.yml" "$conf"; then # once for all clusters
	echo "- $name/quorate.rules.yml" >"$dir/rule_files"
	add rule_files "$dir/rule_files"
	rm "$dir/rule_files"
fi
if command -v promtool >/dev/null && ! said=$(promtool check config "$conf" 2>&1); then
	refuse "$said"
fi
give
if ! command -v curl >/dev/null; then
	echo "install curl: without it Prometheus does not discover directors that join or leave" >&2
fi
if systemctl --quiet is-active prometheus 2>/dev/null; then
	# Keep the units out of $dir: anyone who can edit a unit can become root.
	units=${SYSTEMD_UNITS:-/etc/systemd/system}
	rm -f "$units/$name-directors.service" "$units/$name-directors.timer"
	cat >"$units/$name-directors.service" <<-END
		[Unit]
		Description=refresh the Prometheus targets of $name

		[Service]
		Type=oneshot
		User=$user
		ExecStart=/bin/sh $dir/refresh
	END
	cat >"$units/$name-directors.timer" <<-END
		[Unit]
		Description=refresh the Prometheus targets of $name every minute

		[Timer]
		OnActiveSec=1min
		OnUnitActiveSec=1min

		[Install]
		WantedBy=timers.target
	END
	systemctl daemon-reload
	systemctl --quiet enable --now "$name-directors.timer"
	systemctl reload prometheus
	echo "Prometheus now scrapes the directors: see Status > Targets, job $name"
else
	echo "$conf has the job $name: reload Prometheus (kill -HUP), and add a cron job that runs every minute as $user: sh $dir/refresh"
fi
