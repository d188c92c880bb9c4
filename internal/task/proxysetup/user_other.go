//go:build !linux

package proxysetup

import "errors"

func dropRoot(int) error { return errors.ErrUnsupported }
