title: Turn a Service into iptables rules
needs: [linux]
build:
  file: proxy/rules.py
  functions: [_PortWriter._write_balancing_chain, _PortWriter._write_endpoint_chain]
task: |
  Nothing listens on a Service's address. It exists only as rules in each node's
  kernel, which rewrite the destination of a new connection to that of a pod.
  You write those rules.

  Rules stand in lists called chains. The kernel tries a chain's rules from the
  top. If all conditions of a rule match, it jumps (-j) to the rule's target:

      KUBE-SERVICES  ->  the Service's chain  ->  an endpoint's chain  ->  DNAT
      (written)          picks an endpoint        rewrites the address

  A rule is a string, "-A CHAIN CONDITIONS -j TARGET", and you add it with
  self._rules.chain(CHAIN).append(rule). The name of an endpoint's chain is

      chains.endpoint(self._port.name, self._port.protocol, endpoint.address)

  An endpoint has an ip, "10.244.1.5", and an address, "10.244.1.5:8080". These
  are all the pieces that you need:

      -s IP                   matches if the connection comes from this IP
      -p PROTOCOL             matches self._port.protocol; DNAT needs it
      -m statistic --mode random --probability 0.25
                              matches by chance, here one time in four
      -m recent --name LIST --set
                              matches, and notes the client and the time in LIST
      -m recent --name LIST --rcheck --seconds 60 --reap
                              matches if LIST has noted the client within 60 s
      -j DNAT --to-destination ADDRESS
                              rewrites the destination; no further rule is tried
      -j KUBE-MARK-MASQ       has the source replaced by the node's address,
                              and goes on with the next rule

  _write_endpoint_chain(endpoint) sends the connection to the endpoint. A pod
  may call its own Service and be picked itself. It would drop a packet that
  comes from its own address, so masquerade in that case, and only then.

  _write_balancing_chain(chain, endpoints) gives each endpoint an equal share of
  the connections, and lets none slip through. There is at least one endpoint.

  When that works, add session affinity. If self._port.affinity_seconds is not
  0, a client returns to the endpoint that it had, unless that many seconds have
  passed since its last connection.
hints:
  - |
    Three rules each match one time in three. How many of 900 connections reach
    the second rule? How many does it take, and how many pass all three?
  - |
    Each rule sees only what the earlier ones have left. What share of that does
    it need, if k endpoints remain? What does that make of the last rule?
  - |
    For affinity, give each endpoint a list, named like its chain. Which chain
    knows that a client went to that endpoint? And must the lists be consulted
    before the dice are thrown, or after?
explanation: |
  Each rule sees only what the rules above it have left, so equal shares need
  the chances 1/n, 1/(n-1) and so on, up to 1 for the last.

  Only a connection's first packet walks your rules. The kernel remembers the
  choice, and applies it to the rest and to the replies. So a Service balances
  connections and not requests, and it has no process that could be slow.

  Your rules are now in the kernel of both nodes. Use them, and read them:

      mk8s exec client -- visit backend
      mk8s node shell node-1 -- iptables-save -t nat | grep KUBE-SEP
reading:
  - https://kubernetes.io/docs/reference/networking/virtual-ips/
  - proxy/syncer.py
