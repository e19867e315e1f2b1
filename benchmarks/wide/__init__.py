"""`make bench WHAT=wide`: times every method, command and page in a small and a large cloud.

- ``clouds`` declares the shapes of clouds, and builds them
- ``features`` finds what to time in the product's registries
- ``timing`` measures, in a process that imports the source tree under test
- ``report`` judges the rows, and makes the tables
"""
