package conntab

// IsFull allows for 2 % of free entries, because those of a full conntrack table keep expiring.
func IsFull(entries, limit int) bool { return limit > 0 && entries >= limit-limit/50 }
