package diff

import (
	"fmt"
	"strings"
	"testing"

	"quorate/config"
)

// A change of nothing but a secret is a change, and does not show the secret.
func TestChangedSecret(t *testing.T) {
	for _, text := range []string{
		"vrrp_script s {\n script \"/x s3cr3t\"\n}\n",
		"vrrp_script s {\n script /x s3cr3t\n}\n",
		"vrrp_script s {\n REDIS_CHECK {\n password s3cr3t\n }\n}\n",
		"vrrp_script s {\n HTTP_GET {\n connect_port 80\n url {\n path /?s3cr3t\n }\n }\n}\n",
		"vrrp_track_process p {\n process java s3cr3t\n}\n",
		"virtual_server 10.0.0.1 80 {\n real_server 10.0.0.2 80 {\n MISC_CHECK {\n misc_path \"/x s3cr3t\"\n }\n }\n}\n",
	} {
		from, _ := config.Parse("k", config.Files{"k": text}, config.Options{})
		to, _ := config.Parse("k", config.Files{"k": strings.Replace(text, "s3cr3t", "s3cr3t2", 1)}, config.Options{})
		if changes := Of(from, to); len(changes) == 0 || strings.Contains(fmt.Sprintf("%#v", changes), "s3cr3t") {
			t.Errorf("%s: %v", text, changes)
		}
	}
}
