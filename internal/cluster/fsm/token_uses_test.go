package fsm

import (
	"time"

	"github.com/lictor/lictor/internal/cluster/state"
)

func tokenUsed(accessor string, now time.Time) TokenUsesRecord {
	return TokenUsesRecord{Uses: []state.TokenUse{{AccessorID: accessor, Time: now}}, Now: now}
}

func init() {
	extraSamples = append(extraSamples, func() ([]Command, []sample) {
		return nil, []sample{{state.VersionTokenUses, tokenUsed("a0", sampleTime), false}}
	})
}
