<interfaces xmlns="urn:example:device">
  <interface>
    <name>mgmt0</name>
    <enabled>false</enabled>
  </interface>
</interfaces>
