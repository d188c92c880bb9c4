package awsapi

import "regexp"

var answer = regexp.MustCompile(`(?s)<.*<Message>(.*)</Message>.*>`)

// ErrorMessage replaces an AWS response inside text with the message in the response.
func ErrorMessage(text string) string { return answer.ReplaceAllString(text, "$1") }
