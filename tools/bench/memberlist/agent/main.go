// Runs one hashicorp/memberlist node with short timers, for tools/bench/faults. serf has no settings
// for these timers. They are chosen to detect one lost host about as fast as sotto does.
//
//	agent KEY_FILE NAME ADDRESS CONTACT...
//
// It prints "alive NAME" or "dead NAME" for each change. SIGHUP makes it join the contacts again.
package main

import (
	"fmt"
	"io"
	"log"
	"os"
	"os/signal"
	"syscall"
	"time"

	"github.com/hashicorp/memberlist"
)

type printer struct{}

func (printer) NotifyJoin(node *memberlist.Node)  { fmt.Println("alive", node.Name) }
func (printer) NotifyLeave(node *memberlist.Node) { fmt.Println("dead", node.Name) }
func (printer) NotifyUpdate(*memberlist.Node)     {}

func main() {
	rejoin := make(chan os.Signal, 1)
	signal.Notify(rejoin, syscall.SIGHUP)
	if len(os.Args) < 5 {
		log.Fatal("usage: agent KEY_FILE NAME ADDRESS CONTACT...")
	}
	key, err := os.ReadFile(os.Args[1])
	if err != nil {
		log.Fatal(err)
	}
	config := memberlist.DefaultLANConfig()
	config.Name, config.BindAddr = os.Args[2], os.Args[3]
	config.SecretKey = key
	config.ProbeInterval = 500 * time.Millisecond
	config.ProbeTimeout = 250 * time.Millisecond
	config.GossipInterval = 50 * time.Millisecond
	config.EnableCompression = false
	config.LogOutput = io.Discard
	config.Events = printer{}
	list, err := memberlist.Create(config)
	if err != nil {
		log.Fatal(err)
	}
	for {
		if _, err := list.Join(os.Args[4:]); err != nil {
			time.Sleep(time.Second)
			continue
		}
		<-rejoin
	}
}
