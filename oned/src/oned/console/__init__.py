"""The web console, which every server serves below ``/console/`` on the API's port.

It has no rights of its own: each read and action passes the API's checks as the logged-in user.
Start reading at ``routes``, then ``viewer``.

A *page* is an open browser tab with its WebSocket. A *view* is a JSON document that a page
subscribes to, and a *form* is a dialog that ends in an API call. A *viewer* is a logged-in user's
access to the API.

- ``routes`` has the HTTP paths, ``guards`` their cross-site checks, and ``assets`` serves files.
- ``logins``, ``second_factors`` and ``sign_on`` log users in and out.
- ``viewer`` reads and writes with a user's rights.
- ``live`` is a page's WebSocket, which resends a view when it changes; ``ticks`` is its timer,
  and ``refresh_budget`` limits its CPU time.
- ``views`` computes the views from this server's tables.
- ``selection`` keeps a filtered, sorted list current, with the help of ``changed_objects`` and of
  the search and sort values in ``cache``.
- ``search`` interprets a list's search box, and ``vm_usage`` ranks VMs by CPU and memory use.
- ``peers`` asks other servers for their local state.
- ``problems`` presents the problems of the zone and its objects.
- ``forecasts`` caches which VMs would restart if their host failed.
- ``backup_facts`` reads when VMs were backed up, and when their jobs run.
  ``backup_obstacles`` predicts which planned backups would be refused.
- ``capacity`` adds up storage, and ``audience`` finds who may use an object.
- ``names`` looks up names of objects, ``tasks`` labels calls, and ``messages`` rewords stored
  errors.
- ``task_states`` tells whether the work of a call still runs, or how it ended.
- ``forms`` declares the forms; ``submits`` previews them, and submits each exactly once.
  ``form_requests`` bounds the work of repeated requests, and ``seen_parts`` notices when a disk
  or snapshot was replaced.
- ``static`` has the browser's code: plain ES modules, which ``bundle`` joins, and CSS.

Terms:

- A *list column* is a function that extracts one value from an object's XML, to search, filter or
  sort by.
- A *challenge* is a signed proof that a login has passed its first step, so that any server can
  accept its second-factor code.
- An *ACL selector* is a rule's number for one user, one group or everybody.
"""
