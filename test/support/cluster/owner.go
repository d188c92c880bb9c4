package cluster

import (
	"fmt"
	"os"
	"path/filepath"
)

// ownsSocket reports whether a process has the socket with this inode in /proc.
func ownsSocket(pid int, inode string) bool {
	dir := fmt.Sprintf("/proc/%d/fd", pid)
	files, err := os.ReadDir(dir)
	if err != nil {
		return false // the process has exited
	}
	for _, file := range files {
		if to, err := os.Readlink(filepath.Join(dir, file.Name())); err == nil && to == "socket:["+inode+"]" {
			return true
		}
	}
	return false
}
