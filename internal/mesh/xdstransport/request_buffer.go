package xdstransport

import (
	"errors"
	"fmt"
	"strconv"
	"strings"

	xdscore "github.com/cncf/xds/go/xds/core/v3"
	match "github.com/cncf/xds/go/xds/type/matcher/v3"
	core "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	matching "github.com/envoyproxy/go-control-plane/envoy/extensions/common/matching/v3"
	action "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/common/matcher/action/v3"
	buffer "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/http/buffer/v3"
	matcher "github.com/envoyproxy/go-control-plane/envoy/type/matcher/v3"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/anypb"
	"google.golang.org/protobuf/types/known/wrapperspb"
)

type predicate = match.Matcher_MatcherList_Predicate

// RequestBuffer returns the filter that receives a whole request before it is forwarded: once an HTTP/1 response is complete, Envoy
// discards the rest of the request. It skips requests that are longer than limit or of unknown length, to which it could respond
// with 413, and those whose client waits for 100 Continue.
func RequestBuffer(limit uint32) (*matching.ExtensionWithMatcher, error) {
	fits, fitsErr := headerMatches("content-length", numbersUpTo(limit))
	waits, waitsErr := headerMatches("expect", ".+")
	if err := errors.Join(fitsErr, waitsErr); err != nil {
		return nil, err
	}
	return skipIfAny("buffer", &buffer.Buffer{MaxRequestBytes: wrapperspb.UInt32(limit)}, not(fits), waits)
}

// skipIfAny returns a filter that runs only for requests that meet none of two or more conditions.
func skipIfAny(name string, filter proto.Message, conditions ...*predicate) (*matching.ExtensionWithMatcher, error) {
	config := &anypb.Any{}
	configErr := anypb.MarshalFrom(config, filter, proto.MarshalOptions{Deterministic: true})
	skip, skipErr := anypb.New(&action.SkipFilter{})
	skipped := &match.Matcher_MatcherList_FieldMatcher{
		Predicate: &predicate{MatchType: &match.Matcher_MatcherList_Predicate_OrMatcher{
			OrMatcher: &match.Matcher_MatcherList_Predicate_PredicateList{Predicate: conditions},
		}},
		OnMatch: &match.Matcher_OnMatch{OnMatch: &match.Matcher_OnMatch_Action{
			Action: &xdscore.TypedExtensionConfig{Name: "skip", TypedConfig: skip},
		}},
	}
	return &matching.ExtensionWithMatcher{
		ExtensionConfig: &core.TypedExtensionConfig{Name: name, TypedConfig: config},
		XdsMatcher: &match.Matcher{MatcherType: &match.Matcher_MatcherList_{
			MatcherList: &match.Matcher_MatcherList{Matchers: []*match.Matcher_MatcherList_FieldMatcher{skipped}},
		}},
	}, errors.Join(configErr, skipErr)
}

func not(p *predicate) *predicate {
	return &predicate{MatchType: &match.Matcher_MatcherList_Predicate_NotMatcher{NotMatcher: p}}
}

func headerMatches(name, pattern string) (*predicate, error) {
	input, err := anypb.New(&matcher.HttpRequestHeaderMatchInput{HeaderName: name})
	regex := &match.RegexMatcher{Regex: pattern, EngineType: &match.RegexMatcher_GoogleRe2{GoogleRe2: &match.RegexMatcher_GoogleRE2{}}}
	return &predicate{MatchType: &match.Matcher_MatcherList_Predicate_SinglePredicate_{
		SinglePredicate: &match.Matcher_MatcherList_Predicate_SinglePredicate{
			Input: &xdscore.TypedExtensionConfig{Name: name, TypedConfig: input},
			Matcher: &match.Matcher_MatcherList_Predicate_SinglePredicate_ValueMatch{
				ValueMatch: &match.StringMatcher{MatchPattern: &match.StringMatcher_SafeRegex{SafeRegex: regex}},
			},
		},
	}}, err
}

// numbersUpTo returns a pattern for the decimal numbers from 1 to limit, which has two digits or more. These matchers have no ranges.
func numbersUpTo(limit uint32) string {
	digits := strconv.FormatUint(uint64(limit), 10)
	patterns := []string{fmt.Sprintf(`[1-9]\d{0,%d}`, len(digits)-2), digits}
	lowest := '1'
	for i, digit := range digits {
		if digit > lowest {
			patterns = append(patterns, fmt.Sprintf(`%s[%c-%c]\d{%d}`, digits[:i], lowest, digit-1, len(digits)-i-1))
		}
		lowest = '0'
	}
	return strings.Join(patterns, "|")
}
