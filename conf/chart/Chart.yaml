apiVersion: v2
name: quorate
description: A NETCONF and YANG management agent with active-active high availability
version: 0.2.0
