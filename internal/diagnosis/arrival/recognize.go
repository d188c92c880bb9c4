package arrival

import (
	"regexp"
	"strings"
)

// A warning of a plan has no code. lictor apply recognizes these by their texts, since it knows more with a services.yaml.
var (
	lostAddressText = textPattern(losesLastAddress.text)
	deploymentText  = textPattern(needsDeployment.text)
	withdrawnTexts  = []*regexp.Regexp{textPattern(withdrawnByPort.text), textPattern(withdrawnByOwnPort.text)}
	earlyNameText   = textPattern(earlyName.text)
)

// textPattern returns a pattern with a group for each value in the text of an effect.
func textPattern(text string) *regexp.Regexp {
	values := strings.NewReplacer("%s", "(.+?)", "%d", "(.+?)", regexp.QuoteMeta("{services}"), "(.+?)")
	return regexp.MustCompile("^" + values.Replace(regexp.QuoteMeta(text)) + "$")
}

// LostService returns the service of a warning that observed calls lose their last address, and "" for any other text.
func LostService(warning string) string {
	if match := lostAddressText.FindStringSubmatch(warning); match != nil {
		return match[2]
	}
	return ""
}

// WithdrawnHost returns the host name of a warning that tasks lose it because of one of its ports, and "" for any other text.
func WithdrawnHost(warning string) string {
	for _, text := range withdrawnTexts {
		if match := text.FindStringSubmatch(warning); match != nil {
			return match[1]
		}
	}
	return ""
}

// IsAboutEarlyNames reports whether a warning is that for new names that no task gets yet, and no instance serves.
func IsAboutEarlyNames(warning string) bool { return earlyNameText.MatchString(warning) }

// CallerToDeploy returns the services of a warning that a caller needs other settings, and "" for any other text. The last of the called
// services can end with the number of those that are left out.
func CallerToDeploy(warning string) (caller string, called []string) {
	if match := deploymentText.FindStringSubmatch(warning); match != nil {
		return match[1], strings.Split(match[2], ", ")
	}
	return "", nil
}
