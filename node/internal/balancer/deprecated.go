package balancer

// Missing says what this host lacks to run the services, and is empty if it lacks nothing.
//
// Deprecated: Use [Services.Conditions] and look for EventIPVSMissing.
func (s *Services) Missing() string {
	why, _ := s.table.Missing()
	return why
}
