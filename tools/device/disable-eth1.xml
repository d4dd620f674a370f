<interfaces xmlns="urn:example:device">
  <interface>
    <name>eth1</name>
    <enabled>false</enabled>
  </interface>
</interfaces>
