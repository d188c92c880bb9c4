//go:build !linux

package redirect

import "errors"

func inNamespace(string, func() error) error { return errors.ErrUnsupported }
