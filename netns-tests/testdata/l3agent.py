"""Drives Neutron's own KeepalivedManager: three HA routers, each with a namespace on two agents.

Usage: l3agent.py DIRECTORY. Prints one line for each step that has succeeded.
"""
import os
import signal
import subprocess
import sys
import time
from unittest import mock

from oslo_config import cfg
from oslo_log import log

from neutron import privileged
from neutron.agent.linux import keepalived
from neutron.conf import common
from neutron.conf.agent import common as agent
from neutron.conf.agent.l3 import config as l3

common.register_core_common_config_opts(cfg.CONF)
l3.register_l3_agent_config_opts(l3.OPTS, cfg.CONF)
agent.register_root_helper(cfg.CONF)
log.register_options(cfg.CONF)
cfg.CONF([])
cfg.CONF.set_override("root_helper", "env", "AGENT")
for context in vars(privileged).values():
    if hasattr(context, "set_client_mode"):
        context.set_client_mode(False)


def ip(line):
    return subprocess.check_output(["ip"] + line.split(), text=True)


def until(what, ok):
    end = time.monotonic() + 60
    while not ok():
        if time.monotonic() > end:
            sys.exit("timed out: " + what)
        time.sleep(0.1)
    print(what, flush=True)


class Router:
    """One agent's half of an HA router."""

    def __init__(self, number, side):
        self.ns, self.number = f"qrouter-{number}{side}", number
        ip(f"netns add {self.ns}")
        ip(f"-n {self.ns} link add qg type veth peer name outside")
        self.instance = keepalived.KeepalivedInstance(
            "BACKUP", "ha", number, ["169.254.192.0/18"], advert_int=1, nopreempt=True)
        self.instance.track_interfaces.append("ha")
        self.instance.set_authentication("PASS", "secret")
        self.instance.add_vip(f"192.0.2.{number}/24", "qg", None)
        self.instance.add_vip(f"2001:db8::{number}/64", "qg", None)
        self.instance.virtual_routes.gateway_routes.append(
            keepalived.KeepalivedVirtualRoute("0.0.0.0/0", "192.0.2.254", "qg"))
        conf = keepalived.KeepalivedConf()
        conf.add_instance(self.instance)
        self.manager = keepalived.KeepalivedManager(
            f"router-{number}", conf, mock.Mock(), os.path.join(sys.argv[1], side), namespace=self.ns)

    def has(self, address):
        return f" {address}/" in ip(f"-n {self.ns} address")

    def parts(self):
        return [self.has(f"192.0.2.{self.number}"), self.has(f"2001:db8::{self.number}"),
                "192.0.2.254" in ip(f"-n {self.ns} route")]

    def active(self):
        return all(self.parts())

    def standby(self):
        return not any(self.parts())


pairs = [(Router(n, "a"), Router(n, "b")) for n in (1, 2, 3)]
for a, b in pairs:
    ip(f"link add ha netns {a.ns} type veth peer name ha netns {b.ns}")
    for host, r in enumerate((a, b), 1):
        ip(f"-n {r.ns} address add 169.254.192.{host}/18 dev ha")
        for link in ("lo", "ha", "qg", "outside"):
            ip(f"-n {r.ns} link set {link} up")
routers = [r for pair in pairs for r in pair]

for a, _ in pairs:
    a.manager.spawn()
until("the first agent serves all routers", lambda: all(a.active() for a, _ in pairs))
assert "no_track" in pairs[0][0].manager.get_conf_on_disk(), "the version was not understood"
for _, b in pairs:
    b.manager.spawn()
until("all daemons run", lambda: all(r.manager.check_processes() for r in routers))
time.sleep(4)  # longer than a backup waits for adverts
assert all(a.active() and b.standby() for a, b in pairs), "the second agent is not on standby"

pids = [r.manager.get_process().pid for r in routers]
for r in pairs[0]:
    r.instance.add_vip("192.0.2.100/32", "qg", None)
    r.manager.spawn()
until("a reload adds a floating IP", lambda: pairs[0][0].has("192.0.2.100"))
assert pids == [r.manager.get_process().pid for r in routers], "a reload restarted a daemon"

a, b = pairs[0]
a.manager.disable()
until("a removed router fails over", lambda: a.standby() and b.active() and b.has("192.0.2.100"))
assert all(a.active() and b.standby() for a, b in pairs[1:]), "another router has moved"

a, b = pairs[1]
os.kill(a.manager.get_process().pid, signal.SIGKILL)
until("a killed router fails over", lambda: b.active() and not a.manager.get_process().active)
a.manager.spawn()
until("it is respawned on standby", lambda: a.manager.check_processes() and a.standby() and b.active())

for r in routers:
    r.manager.disable()
until("nothing is left", lambda: all(r.standby() and not ip(f"netns pids {r.ns}") for r in routers))
