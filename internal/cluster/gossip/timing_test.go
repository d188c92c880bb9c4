package gossip

import (
	"testing"
	"time"
)

func TestTiming_ProbeTimeoutOnly(t *testing.T) {
	if err := (Timing{ProbeTimeout: 2 * time.Second}).Validate(); err != nil {
		t.Errorf("a timeout that is longer than the usual interval: %v", err)
	}
	if err := (Timing{ProbeTimeout: 2 * time.Second, ProbeInterval: time.Second}).Validate(); err == nil {
		t.Error("a timeout that is longer than the given interval is accepted")
	}
}
