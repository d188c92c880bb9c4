//go:build ci || release

package controlplane

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/aws-sdk-go-v2/service/secretsmanager"
	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/lib/uuid"
	"github.com/lictor/lictor/internal/model/recovery"
	"github.com/lictor/lictor/test/support/controlplane"
	"github.com/lictor/lictor/test/support/tier"
)

// idle is a control plane without clients, whose bucket and secrets a test changes.
type idle struct {
	*controlplane.Service
	t *testing.T
}

func newIdle(t *testing.T, v *controlplane.VPC, name string) *idle {
	s := &idle{v.NewService(name), t}
	s.Config.Timers.SnapshotSeconds, s.Config.Timers.StatusSeconds, s.Config.Timers.MissingSeconds = 2, 2, 1
	return s
}

func (s *idle) must(err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatal(err)
	}
}

// call retries a request to the newest task, with the secret's current token.
func (s *idle) call(what string, request func(*api.Client) error) {
	s.t.Helper()
	s.Await(what, 0, func() error {
		tasks := s.Tasks()
		if len(tasks) == 0 {
			return errors.New("no task runs")
		}
		client, err := s.Client(tasks[len(tasks)-1])
		if err != nil {
			return err
		}
		return request(client)
	})
}

func (s *idle) put(key string) {
	s.t.Helper()
	s.call("a write", func(c *api.Client) error {
		_, err := c.KV().Put(&api.KVPair{Key: key}, nil)
		return err
	})
}

func (s *idle) get(key string) (pair *api.KVPair) {
	s.t.Helper()
	s.call("a read", func(c *api.Client) (err error) {
		pair, _, err = c.KV().Get(key, nil)
		return err
	})
	return pair
}

// expectOwnMeshCA waits for a leaf under the module's KMS key.
func (s *idle) expectOwnMeshCA() {
	s.t.Helper()
	s.call("a leaf", func(c *api.Client) error {
		config, _, err := c.Connect().CAGetConfig(nil)
		if err != nil || config.State["KeyARN"] != s.MeshCAKey {
			return errors.Join(errors.New("the CA does not use "+s.MeshCAKey), err)
		}
		_, _, err = c.Agent().ConnectCALeaf("web", nil)
		return err
	})
}

func (s *idle) expect(key string, recovered bool) {
	s.t.Helper()
	if s.get(key) == nil {
		s.t.Fatalf("SAFETY: the key %q is lost", key)
	}
	if got := s.get(recovery.Key) != nil; got != recovered {
		s.t.Fatalf("a recovery is reported: %t, want %t", got, recovered)
	}
}

// snapshots returns the keys of the snapshots, the oldest first.
func (s *idle) snapshots() []string {
	objects, _ := s.AWS.Objects(s.Config.Bucket)
	return slices.DeleteFunc(slices.Sorted(maps.Keys(objects)), func(key string) bool {
		return !strings.HasPrefix(key, "snapshots/") || strings.HasPrefix(key, journalPrefix)
	})
}

// awaitSnapshot waits for a snapshot with all writes so far.
func (s *idle) awaitSnapshot() {
	s.t.Helper()
	written := s.snapshots()
	s.Await("two more snapshots", 0, func() error { // one may have begun before the write
		if all := slices.DeleteFunc(s.snapshots(), isIn(written)); len(all) < 2 {
			return fmt.Errorf("the new ones are %q", all)
		}
		return nil
	})
}

func (s *idle) putObject(key string, content io.Reader) {
	s.t.Helper()
	_, err := s3.NewFromConfig(s.Operator).PutObject(s.t.Context(), &s3.PutObjectInput{Bucket: &s.Config.Bucket, Key: &key, Body: content})
	s.must(err)
}

func (s *idle) deleteObject(key string) {
	s.t.Helper()
	_, err := s3.NewFromConfig(s.Operator).DeleteObject(s.t.Context(), &s3.DeleteObjectInput{Bucket: &s.Config.Bucket, Key: &key})
	s.must(err)
}

func (s *idle) stopAll() {
	s.t.Helper()
	s.Scale(0)
	s.AwaitSteady()
}

func (s *idle) awaitLog(text string) {
	s.t.Helper()
	s.Await("a line in a log", 0, func() error {
		for _, task := range s.Tasks() {
			if strings.Contains(task.Log(controlplane.Container), text) {
				return nil
			}
		}
		return fmt.Errorf("no task has logged %q", text)
	})
}

// An orderly stop is no recovery.
func TestStopAll_NothingIsLost(t *testing.T) {
	tier.In(t, "ci:servers")
	t.Parallel()
	s := newIdle(t, controlplane.New(t, controlplane.Options{}), "mesh")
	s.Config.Timers.SnapshotSeconds = 3600
	s.Create(3)
	s.AwaitSteady()
	s.put("last")
	before := s.get("last").ModifyIndex
	s.stopAll()
	s.AWS.ForgetStoppedTasks()
	s.Scale(1)
	s.expect("last", false)
	if s.put("next"); s.get("next").ModifyIndex <= before {
		t.Errorf("the index has not risen above %d", before)
	}
}

func TestDeletedRecord_AndNewToken(t *testing.T) {
	tier.In(t, "ci:servers")
	t.Parallel()
	s := newIdle(t, controlplane.New(t, controlplane.Options{}), "mesh")
	s.Config.Timers.SnapshotSeconds = 3600
	s.Create(1)
	s.AwaitSteady()
	s.put("kept")
	in := &secretsmanager.PutSecretValueInput{SecretId: &s.Config.Secrets.ManagementToken, SecretString: new(uuid.New())}
	_, err := secretsmanager.NewFromConfig(s.Operator).PutSecretValue(t.Context(), in)
	s.must(err)
	s.deleteObject("cluster.json")
	old := s.Tasks()[0]
	s.Deploy(nil)
	<-old.Done()
	s.AwaitSteady()
	s.expect("kept", false)
	if log := old.Log(controlplane.Container); !strings.Contains(log, "the server has left its cluster") {
		t.Errorf("the old task has not left:\n%s", log)
	}
}

func TestSnapshots_DamagedCopiedAndDeleted(t *testing.T) {
	tier.In(t, "ci:servers")
	t.Parallel()
	v := controlplane.New(t, controlplane.Options{})
	s := newIdle(t, v, "mesh")
	s.Create(1)
	s.put("kept")
	s.awaitSnapshot()
	s.stopAll()
	all := s.snapshots()
	s.putObject(all[len(all)-1], strings.NewReader("damaged"))
	s.Scale(1)
	s.expect("kept", true)
	s.expectOwnMeshCA()
	s.stopAll()

	all = s.snapshots()
	copied := newIdle(t, v, "copy")
	backup, err := s3.NewFromConfig(s.Operator).GetObject(t.Context(), &s3.GetObjectInput{Bucket: &s.Config.Bucket, Key: &all[len(all)-1]})
	s.must(err)
	defer backup.Body.Close()
	content, err := io.ReadAll(backup.Body)
	s.must(err)
	copied.putObject("snapshots/backup.snap", bytes.NewReader(content))
	copied.Config.RestoreFrom = "s3://" + copied.Config.Bucket + "/snapshots/backup.snap"
	copied.Create(1)
	copied.expect("kept", true) // the report is part of the data
	// The copy may not sign with the key that the snapshot names.
	copied.call("a rotation to its own key", func(c *api.Client) error {
		_, err := c.Connect().CASetConfig(&api.CAConfig{Provider: "aws-kms", Config: map[string]any{"KeyID": copied.MeshCAKey}}, nil)
		return err
	})
	copied.expectOwnMeshCA()

	for _, key := range all {
		s.deleteObject(key)
	}
	s.Scale(1)
	s.awaitLog("has no intact snapshot")
	if keys := s.snapshots(); len(keys) > 0 {
		t.Errorf("SAFETY: an empty cluster has saved %q", keys)
	}
}

// A server with such a token could save no snapshots, so it must not replace one that can.
func TestTokenWithoutPermissions(t *testing.T) {
	tier.In(t, "ci:servers")
	t.Parallel()
	s := newIdle(t, controlplane.New(t, controlplane.Options{}), "mesh")
	s.Create(1)
	s.AwaitSteady()
	var weak *api.ACLToken
	s.call("a token", func(c *api.Client) (err error) {
		weak, _, err = c.ACL().TokenCreate(&api.ACLToken{}, nil)
		return err
	})
	auditHash := func() (hash *api.AuditHashResponse) {
		s.call("a hash", func(c *api.Client) (err error) {
			hash, err = c.Operator().AuditHash(&api.AuditHashRequest{Input: "web"}, nil)
			return err
		})
		return hash
	}
	before := auditHash()
	store := func(token string) {
		in := &secretsmanager.PutSecretValueInput{SecretId: &s.Config.Secrets.ManagementToken, SecretString: &token}
		_, err := secretsmanager.NewFromConfig(s.Operator).PutSecretValue(t.Context(), in)
		s.must(err)
	}
	management, err := s.Secret(s.Config.Secrets.ManagementToken)
	s.must(err)
	store(weak.SecretID)
	old := s.Tasks()[0]
	s.Deploy(nil)
	s.Await("the new server's warning", 0, func() error {
		select {
		case <-old.Done():
			t.Fatal("SAFETY: a server without permissions has replaced the one that saves snapshots")
		default:
		}
		for _, task := range s.Tasks() {
			if task != old && strings.Contains(task.Log(controlplane.Container), "not healthy until the value") {
				return nil
			}
		}
		return errors.New("no task has logged it")
	})
	store(management)
	<-old.Done()
	s.AwaitSteady()

	old = s.Tasks()[0] // it has the audit key of the wrong token
	s.Deploy(nil)
	<-old.Done()
	s.AwaitSteady()
	if after := auditHash(); after.Hash != before.Hash || after.Hash == "" {
		t.Errorf("a new server's audit hash is %q, want %q", after.Hash, before.Hash)
	}
}
