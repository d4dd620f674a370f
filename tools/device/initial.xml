<config xmlns="urn:ietf:params:xml:ns:netconf:base:1.0">
  <interfaces xmlns="urn:example:device">
    <interface>
      <name>mgmt0</name>
      <description>management</description>
    </interface>
    <interface>
      <name>eth1</name>
    </interface>
  </interfaces>
</config>
