#!/bin/sh
# Fetches the member list from every known director and uses the most common answer, because a compromised director
# can still respond after it was removed. Prometheus reloads the files automatically.
set -euf
cd "$(dirname "$0")"

ask() { # DIRECTOR FILE
	cp -p "$2" "$2.new" # keep the owner and mode
	curl --silent --show-error --fail --max-time 5 --max-filesize 1000000 --output "$2.new" \
		--cacert directors.pem --cert user.pem --key user.key \
		--connect-to "director.quorate:8377:$1" "https://director.quorate:8377/metrics/$2"
}
rm -rf said
mkdir said
for d in $(grep -o '"[^" ]*:[0-9]*"' directors.json | tr -d '"'); do
	if ask "$d" directors.pem && ask "$d" directors.json; then
		sum=$(cat directors.pem.new directors.json.new | sha256sum | cut -c-64)
		echo "$sum" >>said/all
		for f in directors.pem directors.json; do mv "$f.new" "said/$sum.$f"; done
	fi
done
rm -f directors.pem.new directors.json.new
if [ ! -e said/all ]; then
	rm -r said
	echo "none of the directors in $PWD/directors.json answers: if all of them were replaced, run clusterctl prometheus again" >&2
	exit 1
fi
sum=$(sort said/all | uniq -c | sort -rn |
	awk 'NR == 1 { most = $1; sum = $2 } NR == 2 && $1 == most { sum = "" } END { print sum }')
if [ -n "$sum" ]; then
	for f in directors.pem directors.json; do # update the keys before the addresses
		if ! cmp -s "said/$sum.$f" "$f"; then mv "said/$sum.$f" "$f"; fi
	done
	rm -r said
	exit 0
fi
rm -r said
echo "the directors in $PWD/directors.json disagree about the cluster members: run clusterctl member list on one of them" >&2
exit 1
