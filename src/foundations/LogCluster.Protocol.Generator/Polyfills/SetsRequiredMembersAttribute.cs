namespace System.Diagnostics.CodeAnalysis;

/// <summary>A polyfill that the compiler applies to the copy constructor of a record with required members.</summary>
[AttributeUsage(AttributeTargets.Constructor)]
internal sealed class SetsRequiredMembersAttribute : Attribute;
