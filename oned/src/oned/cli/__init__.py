"""The command-line programs.

A *program* is one executable, such as ``onevm``, and a command is one of its subcommands, such as
``onevm list``. The *front-end* is the set of servers whose XML-RPC API the clients call. Begin with
``programs.onecluster`` for a small client, or with ``server.main`` for the daemon.

server            ``oned`` and ``onedb``, which run and administer a server
programs          the API clients, such as ``onevm``: one module or folder each
toolkit           builds and runs those clients
declare           the columns, sections and commands from which they are declared
client            the XML-RPC client
failover          repeats a client's calls through a change of the leader
known_servers     remembers the servers behind the saved endpoint
command           usage texts, error messages and exit codes
topics            groups the commands in ``--help`` by task, and gives them examples
confirmation      the flag ``--confirm``, and the question that is asked without it
authorities       finds and loads the CA certificates that the client trusts
credentials       finds the user's login and the front-end's URL
settings          loads the settings of the server on this machine
siblings          finds the address of another server when DNS fails
polling           repeats a step until a deadline
terminal          standard input and output
startup           shortens the imports at a program's start
lazy_commands     creates subcommands on first use
"""
