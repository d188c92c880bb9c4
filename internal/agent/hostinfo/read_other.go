//go:build !linux

package hostinfo

import "errors"

func collectSystem(_ *Info, note func(error)) {
	note(errors.New("only the name of the host is known on this system"))
}

// Works returns nothing on this system.
func Works() []Work { return nil }
