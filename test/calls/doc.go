// Package calls compares calls through the mesh with direct calls while tasks start, stop and fail, and keeps streams open
// through upgrades and silence. Its tests need -tags ci, Linux and root: see README.md.
package calls
