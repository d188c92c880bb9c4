//go:build race

package raftnode

func init() { raceDetector = true }
