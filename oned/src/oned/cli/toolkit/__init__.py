"""Builds and runs the API clients, such as ``onevm``, from their declarations.

A resource is a kind of API object, such as VMs, and its pool is the list of those objects. A
``Session`` is one command's connection to the API. Begin with ``builder``.

builder     turns a ``Program`` into click commands
inputs      turns command-line input into the parameters of a call
resource    names a resource's methods, and reads or edits templates
connection  the options that choose the server and the user
session     calls the API, and resolves names to IDs
outages     retries steps while a zone is down
retry       retries them on the zone's other servers too
waiting     waits for operations on VMs, with ``wait_options``, ``job_runs`` and ``status_line``
zones       connects to another zone of the federation
own_zone    connects to the zone of this machine's server
tunnel      connects to a VM through the API's WebSocket tunnel
tables      prints ``list``
filters     decides which rows match ``--filter``
layouts     reads the user's table layouts
sections    prints ``show``
documents   prints XML, JSON and YAML
placement   prints the scheduler's choice of a host
reports     the options of the accounting reports
"""
