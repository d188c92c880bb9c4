package xdstransport

import (
	_ "embed"
	"errors"
	"fmt"

	matching "github.com/envoyproxy/go-control-plane/envoy/extensions/common/matching/v3"
)

// Filter050Name is the name of Filter050 in a listener.
const Filter050Name = "upload_budget"

const header050 = "x-lictor-upload"

//go:embed filter_050.txt
var script050 string

// Filter050 returns a filter of release 0.5.0, byte for byte. Routes disable it: it only keeps the listeners of running proxies unchanged.
func Filter050(defaultBuffer bool) (*matching.ExtensionWithMatcher, error) {
	config, configErr := HTTPExtension("lua.v3.Lua", Object{
		"default_source_code": Object{"inline_string": fmt.Sprintf(script050, defaultBuffer)}, "shared_vm_id": header050,
	})
	short, shortErr := headerMatches("content-length", "0|"+numbersUpTo(64<<10))
	hasLength, lengthErr := headerMatches("content-length", ".+")
	noBody, methodErr := headerMatches(":method", "GET|HEAD|OPTIONS|DELETE")
	if err := errors.Join(configErr, shortErr, lengthErr, methodErr); err != nil {
		return nil, err
	}
	return skipIfAny(Filter050Name, config, short, allOf(not(hasLength), noBody))
}
