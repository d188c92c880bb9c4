// Package advice tests that no call fails for a team that does what Lictor says.
//
// The test generates teams, and takes each from Service Connect or Cloud Map into the mesh, through changes of day two, and out
// again. The commands and the servers' API are real. The VPC, ECS and the sidecars are a model, which decides by the rules of AWS
// and of the manual whether each call arrives, and uses none of Lictor's code for that.
//
// The operator reads only what the commands print. Advice that the operator does not understand fails the test, so new advice needs
// a line in moveAdvice or leaveAdvice. To see all that one team has typed and read:
//
//	go test -tags release -run 'TestWholeWay/^17$' -v ./test/advice
package advice
