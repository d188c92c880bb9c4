package dataplane

import (
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"

	"github.com/lictor/lictor/internal/lib/logging"
	"github.com/lictor/lictor/internal/model/envoyconfig"
)

// unwritableLog returns the file of the access log if Envoy cannot write it, as in a read-only container. Envoy would reject all
// listeners, and the setting is the same for tasks that can write the file.
func (c *envoyProcess) unwritableLog(adminLogs []string) string {
	file := envoyconfig.LogFile(adminLogs)
	if file == "" {
		return ""
	}
	err := checkWritable(file)
	if err == nil {
		return ""
	}
	c.log.Warn("Envoy cannot write the file of its access log, and logs to stdout instead: "+
		`mount a writable volume there, or set Type = "stdout" in AccessLogs`, "path", file, logging.Err, err)
	return file
}

// checkWritable returns an error if a file can neither be written nor created. It opens nothing: closing a named pipe ends its reader.
func checkWritable(file string) error {
	info, err := os.Stat(file)
	switch {
	case err != nil:
		return unix.Access(filepath.Dir(file), unix.W_OK|unix.X_OK)
	case !info.Mode().IsRegular():
		return nil // /dev/stdout is another pipe in Envoy's process
	}
	return unix.Access(file, unix.W_OK)
}
