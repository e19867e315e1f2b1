"""The methods and checks that resources share.

Each resource describes itself in a ``Resource``, from which its *verbs* are built: common methods
such as ``info`` and ``update``. Only administrators may set a *restricted* attribute. To seal an
attribute is to encrypt it.

Begin reading at ``resource``, and then ``verbs``.

verbs          info, lists, update, rename and delete; ``ownership`` has chmod, chown and locks
lists          selects the objects of a list; ``joins`` adds ID sets to their XML
filters        narrows a list to a name, an owner or a type
checks         validates templates; ``restrictions`` compares restricted attributes
guards         keeps the protective attributes that an update omits
former_defaults  keeps an unsafe default for the stored objects that depend on it
sealing        encrypts and decrypts secret attributes; ``secrecy`` hides secrets from onlookers
references     resolves the objects that a template names; ``dangling`` warns of unusable ones
dependents     answers what uses an object; ``weak_references`` declares what a template names
extracts       keeps in memory what questions about a whole pool need
acting         creates objects for other users; ``authorship`` tracks who wrote privileged values
quotas         sets and shows quotas; ``usage`` enforces them, and ``usage_rows`` stores usage
footprint      limits the database space of a user or group
"""
