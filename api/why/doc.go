// Package why follows the last move of a virtual address back to the event that began it, on
// whichever director that was.
//
//	story, err := why.Explain(events, "VI_1", time.Minute)
//	fmt.Println(story.Because)
//
// The journals of all directors are all that it goes by. They see one move at slightly different
// times, and some may be missing: owners.go finds who had the address and who has it now, root.go
// and silence.go the event behind that, cause.go its typed cause, and ruledout.go what can be excluded.
package why
