"""Mutation testing: named bugs injected into the shipped source, each of which must be detected.

A simulator that finds nothing proves little, unless it is known to find real bugs. Each mutant
replaces a few words of source with a realistic mistake, many of them made by other systems.
``python -m proof.mutants`` runs each until a rule is broken, and fails if one survives.

mutant     the type of a mutant, and how it is applied to source text
faults     the mutants, in one file for each part of the source
catalogue  collects them
hook       loads the mutated text when the module is imported
trial      one process: one mutant, seed after seed
runner     runs all trials in parallel
table      saves the results
"""
