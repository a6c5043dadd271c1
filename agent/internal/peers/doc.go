// Package peers maintains the streams to the other directors and stores what each has published
// about itself: advert source addresses, MAC addresses, running generation and pending address. It
// keeps the local workers' view of the other directors up to date, and relays their peer queries.
package peers
