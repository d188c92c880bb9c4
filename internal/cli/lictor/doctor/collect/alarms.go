package collect

import (
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/aws/arn"
	"github.com/aws/aws-sdk-go-v2/service/cloudwatch"
	"github.com/aws/aws-sdk-go-v2/service/sns"
	snstypes "github.com/aws/aws-sdk-go-v2/service/sns/types"

	"github.com/lictor/lictor/internal/cli/lictor/doctor/facts"
)

// readAlarms reads the alarms, and the topics that they notify.
func (c *Collector) readAlarms(ctx context.Context) {
	if !c.Facts.AWS.Identified() {
		return
	}
	alarms := &c.Facts.Alarms
	alarms.All = facts.Of(c.AWS.Alarms(ctx))
	for _, alarm := range alarms.All.Value() {
		for _, action := range alarm.Actions {
			if alarm.Enabled && facts.IsTopic(action) {
				onceFor(&alarms.Subscribed, action, func() (bool, error) { return c.AWS.HasSubscriber(ctx, action) })
			}
		}
	}
}

// Alarms returns the alarms of all control planes in the region.
func (a *Account) Alarms(ctx context.Context) (alarms []facts.Alarm, err error) {
	pages := cloudwatch.NewDescribeAlarmsPaginator(cloudwatch.NewFromConfig(a.Config), &cloudwatch.DescribeAlarmsInput{})
	for pages.HasMorePages() {
		page, err := pages.NextPage(ctx)
		if err != nil {
			return nil, err
		}
		for _, m := range page.MetricAlarms {
			if name, ok := strings.CutPrefix(aws.ToString(m.Namespace), "Lictor/"); ok {
				alarms = append(alarms, facts.Alarm{Servers: name, Actions: m.AlarmActions, Enabled: aws.ToBool(m.ActionsEnabled)})
			}
		}
	}
	return alarms, nil
}

// HasSubscriber reports whether an SNS topic exists and has a confirmed subscription.
func (a *Account) HasSubscriber(ctx context.Context, topic string) (bool, error) {
	parsed, err := arn.Parse(topic)
	if err != nil {
		return false, err
	}
	client := sns.NewFromConfig(a.Config, func(o *sns.Options) { o.Region = parsed.Region })
	// Any other subscription has a word such as PendingConfirmation in place of its ARN.
	confirmed := func(s snstypes.Subscription) bool { return arn.IsARN(aws.ToString(s.SubscriptionArn)) }

	pages := sns.NewListSubscriptionsByTopicPaginator(client, &sns.ListSubscriptionsByTopicInput{TopicArn: &topic})
	for pages.HasMorePages() {
		page, err := pages.NextPage(ctx)
		switch {
		case errors.As(err, new(*snstypes.NotFoundException)):
			return false, nil
		case err != nil:
			return false, err
		case slices.ContainsFunc(page.Subscriptions, confirmed):
			return true, nil
		}
	}
	return false, nil
}
