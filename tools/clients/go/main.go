// An application of Quorate in Go, with only the standard library: go run main.go
//
// It refuses to disable eth0, applies all other changes of interfaces, and provides their state.
package main

import (
	"encoding/json"
	"log"
	"net"
	"os"
	"time"
)

type object = map[string]any

type port struct {
	Name    string
	Enabled bool
}

// message has the members that this application reads, of all kinds of messages.
type message struct {
	ID     *int64
	Method string
	Error  *struct{ Message string }
	Params struct {
		Method  string
		First   bool
		Stale   bool
		Changes []struct {
			Entries []struct{ Before, After *port }
		}
	}
}

var attach = object{"jsonrpc": "2.0", "id": 1, "method": "attach", "params": object{
	"protocol": 3, "application": "interfaces", "phases": []string{"validate", "commit"},
	"subscriptions": []object{{"path": "/ietf-interfaces:interfaces/interface"}},
	"providers":     []object{{"path": "/ietf-interfaces:interfaces-state/interface"}},
	"leftovers":     "sweep", // It removes the ports that the whole content lacks.
}}

var status = map[bool]string{true: "up", false: "down"}

// ports stands for the hardware. It says whether each port is up.
var ports = map[string]bool{}
var output = log.New(os.Stdout, "", 0)

func setPort(name string, up bool) {
	if was, known := ports[name]; !known || was != up {
		ports[name] = up
		output.Println(name, status[up])
	}
}

func removePort(name string) {
	delete(ports, name)
	output.Println(name, "removed")
}

// serve answers the agent until the connection ends.
func serve(connection net.Conn) error {
	in, out := json.NewDecoder(connection), json.NewEncoder(connection)
	// A long request arrives in parts. These two variables collect what its parts have contained.
	refused, wanted := false, []port{}
	for err := out.Encode(attach); ; {
		var request message
		if err == nil {
			err = in.Decode(&request)
		}
		if err != nil {
			return err
		}
		if request.Error != nil {
			log.Fatal("the agent refused this application: ", request.Error.Message)
		}
		commits := request.Method == "commit" || request.Params.Method == "commit"
		for _, change := range request.Params.Changes {
			for _, entry := range change.Entries {
				if after := entry.After; !commits {
					refused = refused || after != nil && after.Name == "eth0" && !after.Enabled
				} else if after != nil {
					wanted = append(wanted, *after)
				} else {
					removePort(entry.Before.Name)
				}
			}
		}
		if request.ID == nil || request.Method == "" {
			continue
		}
		member, value := answer(request, refused, wanted)
		err = out.Encode(object{"jsonrpc": "2.0", "id": request.ID, member: value})
		if request.Method != "read" {
			refused, wanted = false, nil
		}
	}
}

// answer completes a request, and returns "result" or "error" with its value.
func answer(request message, refused bool, wanted []port) (string, object) {
	switch request.Method {
	case "validate":
		if refused {
			return "error", object{"code": 1,
				"message": "eth0 carries the management connection and must stay enabled"}
		}
	case "commit":
		seen := map[string]bool{}
		for _, entry := range wanted {
			seen[entry.Name] = true
		}
		// The whole content does not mention the entries that were deleted while we were away.
		for name := range ports {
			if request.Params.First && !request.Params.Stale && !seen[name] {
				removePort(name)
			}
		}
		for _, entry := range wanted {
			setPort(entry.Name, entry.Enabled)
		}
	case "read":
		rows := []object{}
		for name, up := range ports {
			rows = append(rows, object{"name": name, "oper-status": status[up]})
		}
		return "result", object{"data": rows}
	default:
		return "error", object{"code": -32601, "message": "unknown method"}
	}
	return "result", object{}
}

func main() {
	path := os.Getenv("QUORATE_SOCKET")
	if path == "" {
		path = "/run/quorate/applications.sock"
	}
	for ; ; time.Sleep(250 * time.Millisecond) {
		if connection, err := net.Dial("unix", path); err == nil {
			log.Print("the connection has ended: ", serve(connection))
			connection.Close()
		}
	}
}
