package change_test

import "testing"

// Without --prune, a sidecar runs on although the file no longer has it.
func TestDeployScalesASidecarThatItDoesNotDefine(t *testing.T) {
	c := newCluster(t, 3, 1)
	c.do(c.databases("web: {image: web, deploy: {replicas: 3}}", "proxy: {image: proxy, network_mode: 'service:web'}"))
	fewer := c.databases("web: {image: web, deploy: {replicas: 2}}")
	fewer.Prune = false
	c.do(fewer)
	if got := c.snap().ServiceByName("shop_proxy").Spec.Replicas; got != 2 {
		t.Errorf("the sidecar has %d replicas, and its owner has 2", got)
	}
}
