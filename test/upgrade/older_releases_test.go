//go:build ci || release

package upgrade

import (
	"slices"
	"testing"

	"github.com/lictor/lictor/test/support/programs"
	"github.com/lictor/lictor/test/support/tier"
)

// These tests repeat those of the last release with the releases before it. They are separate because each release takes minutes to build.
var olderReleases = releases[:slices.Index(releases, programs.LastRelease)]

// CI runs this test before any other that needs an older release, while it can still download their modules.
func TestOlderReleases_Build(t *testing.T) {
	tier.In(t, "release:older-releases")
	for _, release := range olderReleases {
		releasedConsul(t, release)
		if since(release, "d7b552c") {
			releasedProgram(t, "lictor", release)
		}
	}
	releasedProgram(t, "consul-ecs", "d7b552c")
}

func TestOlderReleases_CommandLine(t *testing.T) {
	tier.In(t, "release:older-releases")
	t.Parallel()
	testCommandLines(t, olderReleases...)
}

func TestOlderReleases_RollingUpgrade(t *testing.T) {
	tier.In(t, "release:older-releases")
	t.Parallel()
	testRollingUpgrades(t, olderReleases...)
}

func TestOlderReleases_Rollback(t *testing.T) {
	tier.In(t, "release:older-releases")
	t.Parallel()
	servers := startUpgradedServers(t, "1353c8e")
	if !logged(servers, "replacing a server's state that was built by an older release") {
		t.Error("no state was aligned: the snapshot of 1353c8e does not differ from its log")
	}
	testRollbacks(t, servers, olderReleases...)
}

func TestOlderReleases_Reasons(t *testing.T) {
	tier.In(t, "release:older-releases")
	t.Parallel()
	testReleasedReasons(t, olderReleases...)
}

func TestOlderReleases_ProxyStream(t *testing.T) {
	tier.In(t, "release:older-releases")
	t.Parallel()
	for _, release := range olderReleases {
		if since(release, "033c1a6") { // which has no differences
			t.Run(release, func(t *testing.T) { testProxyStream(t, release) })
		}
	}
}

func TestOlderReleases_OneToken(t *testing.T) {
	tier.In(t, "release:older-releases")
	t.Parallel()
	binaries := map[string]string{}
	for _, release := range olderReleases {
		if since(release, "033c1a6") {
			binaries[release] = releasedConsul(t, release)
		}
	}
	testOneToken(t, binaries)
}
