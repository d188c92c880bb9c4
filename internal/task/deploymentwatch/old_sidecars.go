package deploymentwatch

import (
	"regexp"

	"github.com/lictor/lictor/internal/lib/awsapi"
	"github.com/lictor/lictor/internal/lib/version"
)

// sidecarImage matches the tags that lictor publish gives an image of consul-ecs: VERSION, and VERSION-COMMIT-HASH.
var sidecarImage = regexp.MustCompile(`consul-ecs(?:-envoy)?:(\d+\.\d+\.\d+)(?:(?:-[\w-]+)?-[0-9a-f]{8})?(?:@.*)?$`)

// oldRelease returns the release in the tag of a task's image of consul-ecs if it is too old, otherwise "". Nothing that the sidecars
// up to 0.7.0 send tells them apart. HashiCorp's images have the same tags, so the servers also check the task's registration.
func oldRelease(t *awsapi.Task) string {
	for _, c := range t.Containers {
		match := sidecarImage.FindStringSubmatch(c.Image)
		if match != nil && version.IsTooOld(match[1]) {
			return match[1]
		}
	}
	return ""
}

// oldSidecars returns the value for ecsstatus.Service.OldSidecars.
func oldSidecars(tasks []*task) (releases map[string]string) {
	for _, t := range tasks {
		if t.oldSidecar == "" {
			continue
		}
		if releases == nil {
			releases = map[string]string{}
		}
		releases[t.id] = t.oldSidecar
	}
	return releases
}
