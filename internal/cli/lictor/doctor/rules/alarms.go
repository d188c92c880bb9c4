package rules

import (
	"maps"
	"slices"

	"github.com/lictor/lictor/internal/cli/lictor/doctor/facts"
	"github.com/lictor/lictor/internal/model/finding"
)

// alarms checks each control plane of the region, since the servers do not know the name that their module has.
func alarms(r report, f *facts.Facts) {
	all, err := f.Alarms.All.Get()
	switch {
	case !f.AWS.Identified():
		r.skip(finding.SkippedForAWSAccess, "no AWS credentials to read the alarms")
	case err != nil:
		r.skipUnread(err, "cannot read the alarms")
	case len(all) == 0:
		r.skip(finding.SkippedAsUnneeded, "the region has no CloudWatch alarms of managed servers")
	}

	byServers := map[string][]facts.Alarm{}
	for _, alarm := range all {
		byServers[alarm.Servers] = append(byServers[alarm.Servers], alarm)
	}
	for _, name := range slices.Sorted(maps.Keys(byServers)) {
		recipients(r, name, byServers[name], f.Alarms.Subscribed)
	}
}

// recipients gives advice if none of the alarms of a control plane notifies anybody.
func recipients(r report, servers string, alarms []facts.Alarm, subscribed map[string]facts.Read[bool]) {
	var enabled []string
	reason := "they have no action"
	for _, alarm := range alarms {
		if alarm.Enabled {
			enabled = append(enabled, alarm.Actions...)
		} else if len(alarm.Actions) > 0 {
			reason = "their actions are disabled"
		}
	}

	delivers := func(action string) bool { return !facts.IsTopic(action) || subscribed[action].Value() }
	if n := slices.IndexFunc(enabled, delivers); n >= 0 {
		r.ok("an alarm of %s notifies %s", servers, enabled[n])
		return
	}
	for _, topic := range enabled {
		if err := subscribed[topic].Err(); err != nil {
			r.skipUnread(err, "cannot read the subscriptions of %s", topic)
			return
		}
		reason = "the topic " + topic + " has no confirmed subscription"
	}
	advice := r.finding(finding.AlarmsWithoutRecipient, values{"servers": servers, "reason": reason})
	r.out.Advice = append(r.out.Advice, r.result(advice))
}
