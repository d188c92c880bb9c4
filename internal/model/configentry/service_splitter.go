package configentry

import (
	"fmt"
	"math"
)

// ServiceSplitter shares the traffic of a service among services and subsets.
type ServiceSplitter struct {
	Splits []ServiceSplit `json:",omitempty"`
}

// ServiceSplit is a share, in percent.
type ServiceSplit struct {
	Weight          float32
	Service         string          `json:",omitempty"` // "" is the splitter's
	ServiceSubset   string          `json:",omitempty"`
	Namespace       string          `json:",omitempty"`
	Partition       string          `json:",omitempty"`
	RequestHeaders  *HeaderModifier `json:",omitempty"`
	ResponseHeaders *HeaderModifier `json:",omitempty"`
}

// scale is the number of steps in a percent: the smallest weight is 1/scale percent.
const scale = 100

func (s *ServiceSplitter) normalize(*Entry) {
	for i := range s.Splits {
		s.Splits[i].Weight = float32(math.Round(float64(s.Splits[i].Weight)*scale) / scale)
	}
}

func (s *ServiceSplitter) check(e *Entry, wrong *problems) {
	checkServiceName(e, wrong)
	if len(s.Splits) == 0 {
		wrong.add("no splits configured")
		return
	}
	total := 0
	for i, split := range s.Splits {
		at := fmt.Sprintf("Splits[%d]", i)
		if split.Weight != 0 && (split.Weight < 1.0/scale || split.Weight > 100 || split.Weight != split.Weight) {
			wrong.add("%s: Weight must be 0 or from 0.01 to 100, not %v", at, split.Weight)
		}
		total += int(math.Round(float64(split.Weight) * scale))
		if split.Service == "*" {
			wrong.add("%s: a wildcard is no destination", at)
		}
		wrong.partition(at, split.Partition)
		split.RequestHeaders.check(at+" RequestHeaders", wrong)
		split.ResponseHeaders.check(at+" ResponseHeaders", wrong)
	}
	if total != 100*scale {
		wrong.add("the sum of all split weights must be 100, not %.2f", float64(total)/scale)
	}
}
