package configentry

// followKey is the key in the Meta of service-defaults that overrides the setting of that name in proxy-defaults.
const followKey = "follow_deployments"

// FollowsDeployments returns whether calls to the service of a service-defaults entry follow the traffic shift of ECS. e may be nil.
func (e *Entry) FollowsDeployments() (follows, isSet bool) {
	if e == nil {
		return false, false
	}
	value := e.Meta[followKey]
	return value == "true", value == "true" || value == "false"
}

func (e *Entry) warnFollowKey(f *warnings) {
	_, hasKey := e.Meta[followKey]
	_, isSet := e.FollowsDeployments()
	f.add(hasKey && !isSet, "Meta."+followKey, `it must be "true" or "false"`)
}
