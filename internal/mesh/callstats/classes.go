package callstats

// Classes divides the Requests and Connections of a Traffic by their result.
type Classes struct {
	Successes, Redirects, ClientErrors, ServerErrors uint64

	Unanswered  uint64 // requests without a complete response, and connections that failed
	Connections uint64 // the other connections, whose result is unknown
}

// Classes returns counts that add up to Requests and Connections. It goes by Codes, since Errors can include client errors and
// redirects. The codes can exceed the calls: counts are rounded, and a truncated response has a status too.
func (t *Traffic) Classes() Classes {
	var coded Classes
	var allCodes uint64
	for i, count := range t.Codes[:httpRedirect+1] {
		n := uint64(count)
		allCodes += n
		switch code := Code(i); {
		case code <= CodeTruncated:
			coded.Unanswered += n
		case code >= http500 && code <= grpcDataLoss:
			coded.ServerErrors += n
		case code == httpRedirect:
			coded.Redirects += n
		default:
			coded.ClientErrors += n
		}
	}
	withoutCode := less(t.Errors, allCodes)
	if t.Requests > 0 {
		coded.ServerErrors += withoutCode
	} else {
		coded.Unanswered += withoutCode
	}

	c := Classes{Successes: t.Requests, Connections: t.Connections}
	take := func(from *uint64, n uint64) uint64 {
		n = min(n, *from)
		*from -= n
		return n
	}
	c.ServerErrors = take(&c.Successes, coded.ServerErrors)
	c.ClientErrors = take(&c.Successes, coded.ClientErrors)
	c.Redirects = take(&c.Successes, coded.Redirects)
	c.Unanswered = take(&c.Connections, uint64(t.Codes[CodeNoConnection]))
	c.Unanswered += take(&c.Successes, coded.Unanswered-c.Unanswered)
	c.Unanswered += take(&c.Connections, coded.Unanswered-c.Unanswered)
	return c
}
