package identity

import "time"

// CertificateExpiry is the NotAfter of the certificates that [Certificate] and [Succeed] create.
func CertificateExpiry() time.Time { return template().NotAfter }
