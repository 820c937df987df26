package backups

import (
	"strings"
	"testing"
)

func TestScratchVolumeIsRefused(t *testing.T) {
	c := newCluster(t, loaderStack)
	err := c.deploy("services: {web: {image: app, volumes: ['files:/files']}}\nvolumes: {files: {name: " + scratchName("abcdefghijkl", 0) + "}}")
	if err == nil || !strings.Contains(err.Error(), "deletes it afterwards") {
		t.Errorf("the deploy ends with: %v", err)
	}
}
