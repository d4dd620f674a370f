<system xmlns="urn:ietf:params:xml:ns:yang:ietf-system">
  <hostname>router</hostname>
</system>
<interfaces xmlns="urn:ietf:params:xml:ns:yang:ietf-interfaces"
            xmlns:type="urn:ietf:params:xml:ns:yang:iana-if-type">
  <interface>
    <name>port1</name>
    <type>type:ethernetCsmacd</type>
    <queue-length xmlns="urn:example:chassis">500</queue-length>
    <ipv4 xmlns="urn:ietf:params:xml:ns:yang:ietf-ip">
      <forwarding>true</forwarding>
      <address><ip>10.0.1.1</ip><prefix-length>24</prefix-length></address>
    </ipv4>
  </interface>
  <interface>
    <name>port2</name>
    <type>type:ethernetCsmacd</type>
    <ipv4 xmlns="urn:ietf:params:xml:ns:yang:ietf-ip">
      <forwarding>true</forwarding>
      <address><ip>10.0.2.1</ip><prefix-length>24</prefix-length></address>
    </ipv4>
  </interface>
</interfaces>
<routing xmlns="urn:ietf:params:xml:ns:yang:ietf-routing">
  <control-plane-protocols>
    <control-plane-protocol>
      <type>static</type>
      <name>main</name>
      <static-routes>
        <ipv4 xmlns="urn:ietf:params:xml:ns:yang:ietf-ipv4-unicast-routing">
          <route>
            <destination-prefix>203.0.113.0/24</destination-prefix>
            <next-hop><next-hop-address>10.0.2.2</next-hop-address></next-hop>
          </route>
        </ipv4>
      </static-routes>
    </control-plane-protocol>
  </control-plane-protocols>
</routing>
