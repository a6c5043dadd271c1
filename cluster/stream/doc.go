// Package stream keeps one standing connection between every two members of a cluster, for soft
// state and for questions.
//
// State has a topic. What a member publishes replaces what it published before, also what has not
// been sent yet, so that a slow line has the newest state and no queue. Nothing is repeated and
// nothing is kept for a member that is away: who publishes does so again and again, and who hears
// forgets what is not repeated. A new subject is a new topic.
//
// A question has a deadline and one answer, both bounded in size and number; they travel in pieces
// between which state is sent. Whoever does not wait any more says so, and the answer is given up.
//
// While a link is in doubt, the frames are compressed; see [Streams.Compress].
//
// The member with the lower id dials. Who is at the other end is the business of [Config.Dial] and
// of whoever calls [Streams.Handle]: what arrives on a connection is said by that member, whatever
// it contains.
package stream
