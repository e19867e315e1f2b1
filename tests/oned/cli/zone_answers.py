"""What a server answers about its zone."""


def zone_xml(endpoint, servers=(), state=0, number=0, name="OpenNebula"):
    pool = "".join(
        f"<SERVER><ENDPOINT><![CDATA[{url}]]></ENDPOINT><ID><![CDATA[{at}]]></ID>"
        f"<NAME><![CDATA[server-{at}]]></NAME></SERVER>"
        for at, url in enumerate(servers)
    )
    return (
        f"<ZONE><ID>{number}</ID><NAME>{name}</NAME><STATE>{state}</STATE><TEMPLATE><ENDPOINT>"
        f"<![CDATA[{endpoint}]]></ENDPOINT></TEMPLATE><SERVER_POOL>{pool}</SERVER_POOL></ZONE>"
    )
