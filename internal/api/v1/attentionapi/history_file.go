package attentionapi

import (
	"bytes"
	"encoding/json"
	"errors"
	"io/fs"
	"os"
	"time"

	"github.com/lictor/lictor/internal/lib/atomicfile"
)

// maxFileAge is the age of a saved history up to which a server continues it. Of a longer pause it knows too little.
const maxFileAge = 15 * time.Minute

// SaveHistory writes the history for the next start, since the recovery of managed servers restarts the only server that has it.
func (a *API) SaveHistory(file string) error {
	history := a.historyCopy()
	if history == nil {
		return nil
	}
	text, err := json.Marshal(history)
	if err != nil {
		return err
	}
	return atomicfile.Write(file, 0o600, false, bytes.NewReader(text))
}

// LoadHistory continues the history of SaveHistory, if there is a recent one. It deletes the file, which a crash would leave outdated.
func (a *API) LoadHistory(file string) error {
	text, err := os.ReadFile(file)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	var saved historyCopy
	if err == nil {
		err = json.Unmarshal(text, &saved)
	}
	if err == nil && a.Time().Sub(saved.tracked().Time) < maxFileAge {
		a.adopt(&saved)
	}
	return errors.Join(err, os.Remove(file))
}
