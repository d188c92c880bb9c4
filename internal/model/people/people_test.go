package people

import "testing"

func TestMapping_Roles(t *testing.T) {
	const iam, sts, suffix = "arn:aws:iam::111111111111:", "arn:aws:sts::111111111111:assumed-role/", "_0123456789abcdef"
	m := Mapping{
		"module": {
			iam + "role/aws-reserved/sso.amazonaws.com/*/AWSReservedSSO_Ops_*":                {Operator},
			iam + "role/aws-reserved/sso.amazonaws.com/eu-west-1/AWSReservedSSO_Dev" + suffix: {Viewer},
			sts + "Deploy/pasted":  {Viewer, Operator + "_default_a"},
			iam + "user/staff/bob": {Viewer},
		},
		"setup": {iam + "role/ci/deploy": {Operator + "_p_b"}, iam + "user/Bob": {Admin}},
	}
	if err := m.Stored().Validate(); err != nil {
		t.Fatal(err)
	}
	for arn, want := range map[string]string{
		sts + "AWSReservedSSO_Ops" + suffix + "/a":                   "operator",
		sts + "AWSReservedSSO_Dev" + suffix + "/a":                   "viewer",
		sts + "Deploy/other":                                         "operator in default/a, operator in p/b",
		iam + "user/bob":                                             "admin",
		sts + "bob/bob":                                              "",
		sts + "Deploy2/Deploy":                                       "",
		sts + "AWSReservedSSO_Ops_Interns" + suffix + "/a":           "",
		sts + "awsreservedsso_Ops" + suffix + "/a":                   "",
		iam + "user/AWSReservedSSO_Ops" + suffix:                     "",
		"arn:aws:iam::222222222222:role/AWSReservedSSO_Ops" + suffix: "",
		"arn:aws-cn:iam::111111111111:role/Deploy":                   "",
	} {
		caller, err := ParseARN(arn)
		if got := Title(m.Roles(caller)); err != nil || got != want {
			t.Errorf("roles of %s = %q, %v, want %q", arn, got, err, want)
		}
	}
	for _, arn := range []string{
		"", "Ops", iam + "root", iam + "group/a", iam + "role/*", iam + "role/Ops*", iam + "role/*/Ops", iam + "role/AWSReservedSSO_*",
		iam + "user/AWSReservedSSO_Ops_*", "arn:aws:iam::*:role/Ops", iam + "role/aws-reserved/sso.amazonaws.com/Ops",
	} {
		if _, err := ParseARN(arn); err == nil {
			t.Errorf("ParseARN(%q) returned no error", arn)
		}
	}
}
