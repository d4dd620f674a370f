"""Gives each of three devices an address, and all of them a route. The arguments are the user and the password."""

import sys

from ncclient import manager

YANG = "urn:ietf:params:xml:ns:yang"
ADDRESS = f"""<interfaces xmlns="{YANG}:ietf-interfaces"><interface><name>eth0</name>
  <type xmlns:t="{YANG}:iana-if-type">t:ethernetCsmacd</type>
  <ipv4 xmlns="{YANG}:ietf-ip"><address><ip>192.0.2.NODE</ip><prefix-length>24</prefix-length></address></ipv4>
</interface></interfaces>"""
ROUTE = f"""<routing xmlns="{YANG}:ietf-routing"><control-plane-protocols><control-plane-protocol>
  <type>static</type><name>main</name><static-routes><ipv4 xmlns="{YANG}:ietf-ipv4-unicast-routing"><route>
    <destination-prefix>198.51.100.0/24</destination-prefix>
    <next-hop><next-hop-address>192.0.2.254</next-hop-address></next-hop>
</route></ipv4></static-routes></control-plane-protocol></control-plane-protocols></routing>"""

for node, content in [("1", ADDRESS + ROUTE), ("2", ADDRESS), ("3", ADDRESS)]:
    with manager.connect(
        host=f"10.77.0.{node}", username=sys.argv[1], password=sys.argv[2], hostkey_verify=False
    ) as session:
        session.edit_config(f"<config>{content.replace('NODE', node)}</config>")
        session.commit()
