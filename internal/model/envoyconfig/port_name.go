package envoyconfig

import (
	"fmt"
	"regexp"
	"sync"
)

var portName = sync.OnceValue(func() *regexp.Regexp {
	return regexp.MustCompile(`^[A-Za-z0-9][A-Za-z0-9_-]{0,62}$`)
})

// CheckPortName returns an error unless name can name a port in the mesh, where it is a label of a server name.
func CheckPortName(name string) error {
	if !portName().MatchString(name) {
		return fmt.Errorf("%.80q is not a valid port name: use 1 to 63 letters, digits, - and _", name)
	}
	return nil
}
