# Alerts for quorate. Each has a summary, a description, and a runbook annotation with the first command to run.
# The labels cluster and instance (the director's name) come from the scrape configuration that
# "clusterctl prometheus" generates.
groups:
  - name: quorate
    rules:
      # VIPs
      - alert: QuorateTwoOwners
        # The first term fires as soon as the directors detect a split brain. The second covers directors that cannot
        # reach each other. It waits 45 s, because a takeover between two scrapes briefly looks like two owners.
        expr: |
          max by (cluster, vrrp_instance) (quorate_vrrp_owners) > 1
          or min_over_time(sum by (cluster, vrrp_instance) (quorate_vrrp_state{state="master"})[45s:5s]) > 1
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.vrrp_instance }} has two owners"
          description: >-
            {{ range $n, $o := printf "quorate_vrrp_state{state='master',vrrp_instance='%s'} == 1" $labels.vrrp_instance | query }}{{ if $n }} and {{ end }}{{ $o.Labels.instance }}{{ end }}
            both answer for its VIPs (split brain). Clients may reach either director.
          # Drain the higher-priority owner: its adverts are being lost, or the other owner would have yielded.
          runbook: >-
            {{ with printf "topk(1, quorate_vrrp_priority{vrrp_instance='%s'} and ignoring(state) quorate_vrrp_state{state='master'} == 1)" $labels.vrrp_instance | query }}clusterctl
            drain {{ (first .).Labels.instance }} -m "two owners" --yes makes one of them release the VIPs. If that director
            is unreachable, run systemctl stop clusterd on it. {{ end }}clusterctl status shows why the adverts are lost, and suggests a fix.
      - alert: QuorateTwoOwnersSeen
        expr: max by (cluster, vrrp_instance) (increase(quorate_vrrp_two_owners_seconds_total[10m])) > 1
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.vrrp_instance }} had two owners"
          description: "Two directors were MASTER for {{ humanizeDuration $value }} in the last ten minutes (split brain)."
          runbook: "clusterctl why '{{ $labels.vrrp_instance }}' shows the cause."
      - alert: QuorateNoOwner
        expr: max by (cluster, vrrp_instance) (quorate_vrrp_owners) == 0
        for: 15s
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.vrrp_instance }} has no owner"
          description: "No director answers for its VIPs."
          runbook: "clusterctl status shows why each director cannot take over."
      - alert: QuorateNoPrimary
        expr: max by (cluster) (quorate_problems{code="primary.none"}) > 0
        for: 15s
        labels: {severity: critical}
        annotations:
          summary: "no director is the primary"
          description: "A primary script fails on every director, so the VIPs that follow it have no owner."
          runbook: "clusterctl status shows the reason on each director."
      - alert: QuorateSeveralPrimaries
        expr: max by (cluster) (quorate_problems{code="primary.several"}) > 0
        for: 15s
        labels: {severity: critical}
        annotations:
          summary: "more than one director is the primary"
          description: "A primary script passes on several directors, so their data may diverge."
          runbook: "clusterctl status names the directors."
      - alert: QuorateFlapping
        expr: sum by (cluster, vrrp_instance) (increase(quorate_vrrp_became_master_total[10m])) > 3
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.vrrp_instance }} is flapping"
          description: "Its owner changed {{ printf \"%.0f\" $value }} times in ten minutes."
          runbook: "clusterctl why '{{ $labels.vrrp_instance }}' names the cause of the last move."
      - alert: QuorateFault
        expr: |
          sum by (cluster, instance, vrrp_instance) (quorate_vrrp_state{state="fault"}) == 1
          unless on (cluster, instance, vrrp_instance) quorate_vrrp_standby == 1
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} cannot own {{ $labels.vrrp_instance }}"
          description: "The instance is in FAULT, so this director cannot take over."
          runbook: "clusterctl status names the script, interface or service that fails on {{ $labels.instance }}."
      - alert: QuorateForeignVRID
        expr: sum by (cluster, instance) (quorate_condition{kind="vrrp.conflict"}) > 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "a foreign VRRP router uses a virtual_router_id of this cluster"
          description: "{{ $labels.instance }} receives adverts from a VRRP router that is not a member."
          runbook: "clusterctl vrid list shows the router and the free VRIDs; clusterctl vrid move changes this cluster's VRID."

      # BGP
      - alert: QuorateNoRoute
        expr: |
          max by (cluster, vip) (quorate_bgp_route_announced) == 0
          unless on (cluster, vip) (
            count by (cluster, vip) (quorate_bgp_route_state{state="drained"})
            == count by (cluster, vip) (quorate_bgp_route_state)
            and on (cluster) quorate_problems{code="route.drained"} > 0)
        for: 15s
        labels: {severity: critical}
        annotations:
          summary: "no director announces {{ $labels.vip }}"
          description: "Routers have no route for this VIP."
          runbook: "clusterctl why {{ $labels.vip }} explains each director's state."
      - alert: QuorateSiteDrained
        expr: max by (cluster) (quorate_problems{code="route.drained"}) > 0
        for: 15s
        labels: {severity: warning}
        annotations:
          summary: "all directors are drained, and have withdrawn their routes"
          description: "With last_resort off, only other sites can serve the active-active VIPs."
          runbook: "clusterctl status names the VIPs; clusterctl undrain ends a drain."
      - alert: QuorateRouteImpaired
        expr: count by (cluster, instance, vip) (quorate_bgp_route_state{state=~"starting|partial|degraded|check-.*|no-servers|unprogrammed|stopped"})
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} cannot fully serve {{ $labels.vip }}"
          description: "Its route is demoted or withdrawn, although it is not drained."
          runbook: "clusterctl why {{ $labels.vip }} shows the cause."
      - alert: QuorateBGPSessionDown
        expr: count by (cluster, neighbor) (quorate_bgp_session_up == 0)
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "BGP sessions with router {{ $labels.neighbor }} are down"
          description: "Directors without a session: {{ $value }}."
          runbook: "clusterctl status names the directors and the error."
      - alert: QuorateBGPFlapping
        expr: max by (cluster, neighbor) (increase(quorate_bgp_session_flaps_total[10m])) > 2.5
        labels: {severity: warning}
        annotations:
          summary: "BGP sessions with router {{ $labels.neighbor }} are flapping"
          description: "A session was lost three or more times in ten minutes."
          runbook: "clusterctl events {{ $labels.neighbor }} shows the errors."
      - alert: QuorateBFDDown
        expr: count by (cluster, neighbor) (quorate_bgp_bfd_up == 0 and quorate_bgp_session_up == 1)
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "BFD with router {{ $labels.neighbor }} is down"
          description: "The router notices a failed director only after hold_time."
          runbook: "clusterctl doctor --all checks the firewalls; check that the router has BFD enabled."

      # Services
      - alert: QuoratePoolBelowQuorum
        expr: (quorate_service_quorum_lost == 1) and (quorate_service_served == 1)
        for: 30s
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.service }} has too few real servers"
          description: "On {{ $labels.instance }} the total weight of healthy real servers is below the service quorum."
          runbook: "clusterctl services --down shows which real servers fail, since when and why."
      - alert: QuorateRealServerDown
        expr: max by (cluster, service, server) (quorate_real_server_up) == 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.server }} is down"
          description: "Its health check for {{ $labels.service }} fails on every director."
          runbook: "clusterctl probe {{ $labels.server }} runs the health check once and shows the result."

      # Directors
      - alert: QuorateDirectorDown
        expr: up{job=~"quorate.*"} == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} does not answer"
          description: "Prometheus gets no metrics from {{ $labels.instance }}."
          runbook: "clusterctl status on another director shows whether it is up."
      - alert: QuorateNotScraped
        expr: max by (cluster) (quorate_members) != count by (cluster) (up{job=~"quorate.*"})
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "the scrape target list of {{ $labels.cluster }} is out of date"
          description: "The refresh job on the Prometheus host is not running, or cannot reach the directors."
          runbook: "journalctl -u 'quorate*-directors' on the Prometheus host shows the cause."
      - alert: QuorateWorkerDown
        expr: quorate_worker_up == 0
        for: 30s
        labels: {severity: critical}
        annotations:
          summary: "the {{ $labels.worker }} worker of {{ $labels.instance }} is not responding"
          description: "If the vrrp worker is down, another director takes over the VIPs. If the checker worker is down, the IPVS table is no longer updated."
          runbook: "clusterctl status shows why the worker exited. For details, run journalctl -u clusterd on {{ $labels.instance }}."
      - alert: QuorateLoopStall
        expr: quorate_worker_lateness_seconds{worker="vrrp"} > 0.2
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} is too busy for VRRP"
          description: "An advert or a timer was handled {{ humanizeDuration $value }} late in the last minute."
          runbook: >-
            clusterctl drain {{ $labels.instance }} moves its VIPs to another director. Then find the source of the load
            with top. On a virtual machine, also check the steal time.
      - alert: QuorateFlowsBehind
        expr: sum by (cluster, instance) (quorate_condition{kind="flows.behind"}) > 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} is behind on connection sync"
          description: "The missing connections would break if this director took over now."
          runbook: "clusterctl sync status shows how far behind it is."

      # The cluster
      - alert: QuorateNoQuorum
        expr: quorate_has_quorum == 0
        for: 30s
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has no cluster quorum"
          description: "Pushes fail on this director. VIPs and services keep working, unless 'takeover quorum' is set, which may release the VIPs."
          runbook: "clusterctl status names the directors that do not answer."
      - alert: QuorateConfigDrift
        expr: quorate_generation_drift > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} runs an old configuration"
          description: "It is {{ $value }} generations behind the cluster."
          runbook: "clusterctl status shows the cause; once it is fixed, the director applies the new generation automatically."
      - alert: QuorateCritical
        expr: sum by (cluster, instance, kind) (quorate_condition{severity="critical"}) > 0
        for: 30s
        labels: {severity: critical}
        annotations:
          summary: "a problem on {{ $labels.instance }} affects clients: {{ $labels.kind }}"
          description: "This condition makes clusterctl status report CRITICAL."
          runbook: "clusterctl status describes the problem and suggests a fix."
      - alert: QuorateCondition
        expr: |
          sum by (cluster, instance, kind)
            (quorate_condition{severity="warning", kind!~"vrrp.conflict|flows.behind|bgp.down"}) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "persistent problem on {{ $labels.instance }}: {{ $labels.kind }}"
          description: "The condition has lasted five minutes, and no other alert covers it."
          runbook: "clusterctl status describes the problem and suggests a fix."
