package ecsserver

import (
	"fmt"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/lictor/lictor/internal/task/ecsserver/membership"
)

func TestParseLog_AfterInstalledSnapshot(t *testing.T) {
	servers := []raft.Server{{ID: "a", Address: "10.0.0.1:8300"}, {Suffrage: raft.Nonvoter, ID: "b", Address: "[::1]:8300"}}
	got := parseLog(map[string]string{
		"last_log_index": "0", "last_log_term": "0", "last_snapshot_index": "40", "last_snapshot_term": "3",
		"latest_configuration": fmt.Sprintf("%+v", servers),
	})
	if want := (membership.Log{Term: 3, Index: 40, Voters: []string{"a"}, Nonvoters: []string{"b"}}); !reflect.DeepEqual(got, want) {
		t.Errorf("parseLog() = %+v, want %+v", got, want)
	}
}

func TestCheckHeartbeat(t *testing.T) {
	dir := t.TempDir()
	if checkHeartbeat(dir, time.Now()) == nil {
		t.Error("a server that has not joined is healthy")
	}
	now := time.Now()
	if err := os.WriteFile(filepath.Join(dir, heartbeatFile), nil, 0o600); err != nil {
		t.Fatal(err)
	}
	if err := checkHeartbeat(dir, now); err != nil {
		t.Errorf("checkHeartbeat() = %v after a heartbeat", err)
	}
	if checkHeartbeat(dir, now.Add(time.Hour)) == nil {
		t.Error("a server without a heartbeat for an hour is healthy")
	}
}

func TestParsePlaneConfig_OwnBootstrap(t *testing.T) {
	const config = `{"DataDir": "d", "FilesDir": "f", "Bucket": "b", "Secrets": {"ManagementToken": "t"}, "Overlay": {"SETTING": 1}}`
	for setting, valid := range map[string]bool{"log_level": true, "bootstrap_expect": false, "bootstrap": false, "retry_join": false} {
		if _, err := parsePlaneConfig(strings.Replace(config, "SETTING", setting, 1)); (err == nil) != valid {
			t.Errorf("parsePlaneConfig() with %s = %v, want valid: %t", setting, err, valid)
		}
	}
}

// 0.7.0's templates always set Join, and fill it during a move.
func TestParsePlaneConfig_Join(t *testing.T) {
	const config = `{"DataDir": "d", "FilesDir": "f", "Bucket": "b", "Secrets": {"ManagementToken": "t"}, "Join": [ADDRESS]}`
	if _, err := parsePlaneConfig(strings.Replace(config, "ADDRESS", "", 1)); err != nil {
		t.Errorf("parsePlaneConfig() after a move = %v, want no error", err)
	}
	_, err := parsePlaneConfig(strings.Replace(config, "ADDRESS", `"server.consul.internal"`, 1))
	if err == nil || !strings.Contains(err.Error(), "finish the move") {
		t.Errorf("SAFETY: parsePlaneConfig() during a move = %v, want the advice to finish it", err)
	}
}
