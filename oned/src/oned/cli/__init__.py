"""The command-line programs.

server    ``oned`` and ``onedb``, which run and administer a server
programs  the API clients, such as ``onevm``: one module or folder each
toolkit   builds and runs those clients
declare   the columns, sections and commands from which they are declared
"""
