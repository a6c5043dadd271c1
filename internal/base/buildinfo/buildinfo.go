package buildinfo

// Version is set at link time (-X quorate/internal/base/buildinfo.Version=…).
var Version = "devel"
