package remote_test

import (
	"context"
	"fmt"
	"log"
	"os"

	"quorate/api/health"
	"quorate/api/remote"
)

func Example() {
	user, err := remote.LoadContext("alice.context")
	if err == nil && user.IsSealed() {
		err = user.Unseal(os.Getenv("PASSPHRASE"))
	}
	if err != nil {
		log.Panic(err)
	}
	client, err := user.Client()
	if err != nil {
		log.Panic(err)
	}
	defer client.Close()
	status, err := health.Of(context.Background(), client)
	if err != nil {
		log.Panic(err)
	}
	fmt.Println(status.Verdict)
}
