package reason

import (
	"cmp"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
)

// This file has all matches of error texts. Consul sends no code, and the published client drops that of our responses unless
// apiclient.Transport keeps it. The texts are literals, because they do not follow a rewording. Each pattern matches from the start of
// the text, where no name can be.

const (
	// forwarded is what Consul puts before an error, once for each server that passes it on.
	forwarded = `(?:rpc error making call: |rpc error: code = \w+ desc = |Bad request: )*`
	// decoding is what comes before an error in the body of a request.
	decoding = `(?:Request decod\w+ failed: |Failed to decode request body: )?`
	// quoted is a name as %q prints it.
	quoted = `"(?:[^"\\]|\\.)*"`
	// permission is the end of a denial. The groups are named for the keys of the metadata.
	permission = ` lacks permission '(?P<permission>[a-z]+:[a-z]+)'(?: on (?P<name>` + quoted + `))?` +
		`(?: in partition (?P<partition>` + quoted + `))?(?: in namespace (?P<namespace>` + quoted + `))?`
	// anonymousAccessor is the accessor ID of the anonymous token.
	anonymousAccessor = "00000000-0000-0000-0000-000000000002"
)

// knownText maps the errors that have one of the statuses and match the pattern to a reason.
type knownText struct {
	statuses []int
	pattern  string
	info
}

// knownTexts are tried in order.
var knownTexts = []knownText{
	// Consul and Lictor.
	{[]int{403}, `(?:token does not exist: )?ACL not found$`, info{code: TokenNotFound, alternative: ACLObjectNotFound}},
	{[]int{403}, `ACL system must be bootstrapped before [a-z ]+: ACL not found$`, info{code: TokenNotFound}},
	{[]int{403}, `ACL not found: auth method `, info{code: ACLObjectNotFound}},
	{[]int{403, 404}, `Requested [a-z ]+ does not exist: ACL not found$`, info{code: ACLObjectNotFound}},
	{[]int{401}, `ACL support disabled$`, info{code: ACLsDisabled}},
	{[]int{403}, `Permission denied: token with AccessorID '(?P<accessor>primary-dc-down)'` + permission, info{code: TokenUnverified}},
	{[]int{403}, `Permission denied: token with AccessorID '(?P<accessor>[^']*)'` + permission, info{code: PermissionMissing}},
	{[]int{403}, `Permission denied: anonymous token` + permission,
		info{code: PermissionMissing, metadata: Metadata{Accessor: anonymousAccessor}}},
	{[]int{400, 500}, `missing header "X-Consul-IAM-GetEntity-Method"$`, info{code: IAMEntityMissing}},
	{[]int{400, 500}, `missing header "X-Consul-IAM-ServerID"$`, info{code: IAMServerIDMissing}},
	{[]int{400}, `(?i:namespace|partition) ` + quoted + ` does not exist$`, info{code: ScopeNotFound}},
	{[]int{400, 500}, `Unknown service (?:ID )?'`, info{code: ServiceNotRegistered}},
	{[]int{400, 500}, decoding + `invalid config entry kind: `, info{code: Unsupported}},
	{[]int{400, 500}, `Connect must be enabled in order to use this endpoint$`, info{code: Unsupported}},
	{[]int{409}, `\{\s*"Results":\s*null,\s*"Errors":\s*\[\s*\{\s*"OpIndex":\s*\d+,\s*` +
		`"What":\s*"failed to (?:set|delete) key (?:[^"\\]|\\.)*, index is stale"`, info{code: IndexStale}},

	// Only Lictor.
	{[]int{503}, `the write is in force, but not yet safe`, info{code: NotSaved}},

	// Only Consul.
	{[]int{403, 500}, `(?:Throttling\w*: |received error code \d+[^<]*<ErrorResponse(?s:.*)<Code>Throttling\w*</Code>)`,
		info{code: Throttled}},
	{[]int{500, 503}, `rate limit exceeded`, info{code: Throttled}},
	{[]int{500}, `(?:failed inserting check: )?Missing service registration$`, info{code: ServiceNotRegistered}},
	{[]int{400, 500}, `(?:Invalid (?:query parameter|header): "[\w-]+" - )?` +
		`(?i:[a-z -]+ (?:is|are) an? (?:consul )?enterprise(?:.only)? feature)$`, info{code: Unsupported}},
}

// knownPatterns compiles the patterns of knownTexts on first use, which most processes never reach.
var knownPatterns = sync.OnceValue(func() (patterns []*regexp.Regexp) {
	for _, known := range knownTexts {
		patterns = append(patterns, regexp.MustCompile(`^`+forwarded+known.pattern))
	}
	return patterns
})

// fromText returns the reason of an HTTP response without a code.
func fromText(status int, text string) info {
	text = strings.TrimSpace(text)
	for n, known := range knownTexts {
		if !slices.Contains(known.statuses, status) {
			continue
		}
		pattern := knownPatterns()[n]
		groups := pattern.FindStringSubmatch(text)
		if groups == nil {
			continue
		}
		metadata := Metadata{}
		maps.Copy(metadata, known.metadata)
		for i, key := range pattern.SubexpNames() {
			if key != "" && groups[i] != "" {
				unquoted, _ := strconv.Unquote(groups[i]) // "" for a value without quotes
				metadata[key] = cmp.Or(unquoted, groups[i])
			}
		}
		return info{known.code, known.alternative, metadata}
	}
	return info{code: ForStatus(status)}
}
