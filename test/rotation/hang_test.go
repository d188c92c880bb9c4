//go:build ci || release

package rotation

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/dev/awslocal"
	"github.com/lictor/lictor/test/support/cluster"
	"github.com/lictor/lictor/test/support/ecstask"
	"github.com/lictor/lictor/test/support/programs"
	"github.com/lictor/lictor/test/support/testkit"
	"github.com/lictor/lictor/test/support/tier"
)

// KMS accepts requests and never responds.
func TestRotation_ProviderHangs(t *testing.T) {
	tier.In(t, "release:rotation")
	aws, m := startAWS(t), &mesh{T: t, consul: filepath.Join(t.TempDir(), "consul")}
	m.must(programs.Build(m.consul, "cmd/consul"))
	target, err := url.Parse(aws.URL())
	m.must(err)
	var hangs, trying atomic.Bool
	kms := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if !hangs.Load() {
			httputil.NewSingleHostReverseProxy(target).ServeHTTP(w, r)
			return
		}
		trying.CompareAndSwap(false, r.Header.Get("X-Amz-Target") == "TrentService.GetPublicKey")
		io.Copy(io.Discard, r.Body)
		<-r.Context().Done()
	}))
	t.Cleanup(kms.Close)
	t.Setenv("AWS_ENDPOINT_URL_KMS", kms.URL)
	m.west = m.startCluster(3, 0)
	set := func(a *cluster.Agent, provider string, settings object) error {
		_, err := m.client(a).Connect().CASetConfig(&api.CAConfig{Provider: provider, Config: settings}, nil)
		return err
	}
	within := func(limit time.Duration, what string, try func() error) {
		began := time.Now()
		m.await(what, try)
		if t.Logf("%s took %s", what, time.Since(began)); time.Since(began) > limit {
			t.Errorf("want at most %s", limit)
		}
	}
	key := object{"KeyID": aws.CreateSigningKey(awslocal.DemoAccount, ecstask.Region)}
	m.await("aws-kms", func() error { return set(m.west.Servers[0], "aws-kms", key) })
	m.ca("rotation", "-wait")
	hangs.Store(true)

	address, err := m.client(m.west.Servers[0]).Status().Leader()
	m.must(err)
	i := slices.IndexFunc(m.west.Servers, func(a *cluster.Agent) bool { return a.Advertised() == address })
	leader, follower := m.west.Servers[i], m.west.Servers[(i+1)%3]
	within(time.Minute, "the refusal of set-config", func() error {
		err := set(follower, "aws-kms", key)
		if t.Log(err); !strings.Contains(fmt.Sprint(err), "could not initialize provider") {
			t.Error("want the provider's error")
		}
		return nil
	})
	const prompt = 25 * time.Second // less than the timeouts for a provider
	trying.Store(false)
	interrupted := make(chan error, 1)
	go func() { interrupted <- set(leader, "aws-kms", key) }()
	testkit.Eventually(t, "a request to KMS", trying.Load)
	within(prompt, "the leader's shutdown", leader.Stop)
	if <-interrupted == nil {
		t.Error("the interrupted set-config has succeeded")
	}
	within(prompt, "the election", func() error { _, err := m.client(follower).KV().Put(&api.KVPair{Key: "key"}, nil); return err })
	m.must(leader.Start())
	within(prompt, "a leaf of the restarted server", func() error {
		_, _, err := m.client(leader).Agent().ConnectCALeaf("web", nil)
		return err
	})
	within(prompt, "set-config for another provider", func() error { return set(follower, "consul", object{}) })
	m.ca("rotation", "-wait")
}
