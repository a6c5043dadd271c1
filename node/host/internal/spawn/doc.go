// Package spawn starts the processes of scripts.
//
// Scripts run without a shell, as in keepalived, in their own process group and with a minimal
// environment. A [Spawner] checks each command against the script policy and starts it, either
// directly or through the script runner ([Serve]), which lives outside clusterd's sandbox.
//
// A script's output may contain secrets, so it goes to /dev/null. Only clusterctl probe sets [Spawner.Output].
package spawn
