// Package advertauth tells from an advert whether its sender has the secret of a vrrp_instance. keepalived
// reveals most of its secrets in no other way.
package advertauth
