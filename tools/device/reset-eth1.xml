<action xmlns="urn:ietf:params:xml:ns:yang:1">
  <interfaces xmlns="urn:example:device">
    <interface>
      <name>eth1</name>
      <reset/>
    </interface>
  </interfaces>
</action>
