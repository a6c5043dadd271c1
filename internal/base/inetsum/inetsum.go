package inetsum

// Add adds the 16-bit words of b to sum, and pads an odd last byte with zero. The sum of a whole IP
// packet cannot overflow.
func Add(sum uint32, b []byte) uint32 {
	for ; len(b) >= 2; b = b[2:] {
		sum += uint32(b[0])<<8 | uint32(b[1])
	}
	if len(b) == 1 {
		sum += uint32(b[0]) << 8
	}
	return sum
}

// Finish turns a sum into the checksum.
func Finish(sum uint32) uint16 {
	for sum>>16 != 0 {
		sum = sum>>16 + sum&0xffff
	}
	return ^uint16(sum)
}

// Of returns the checksum of b. It is 0 if b includes its correct checksum.
func Of(b []byte) uint16 { return Finish(Add(0, b)) }
