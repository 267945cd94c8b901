namespace LogCluster.Core;

/// <summary>
/// Holds the one implementation of an interface through which a lower layer calls a feature. The feature registers it once, and nothing
/// can replace it. Thread-safe.
/// </summary>
public sealed class ExtensionPoint<T>
    where T : class
{
    private T? _current;

    /// <summary>The implementation; null until a feature registers it. It remains set after the feature stops.</summary>
    public T? Current => Volatile.Read(ref _current);

    /// <summary>
    /// The registered implementation; throws if there is none. Use it for features that every node installs before loading metadata.
    /// </summary>
    public T Required => Current ?? throw new InvalidOperationException($"No module has registered {typeof(T).Name}.");

    /// <summary>Sets the implementation. A second call violates an invariant.</summary>
    public void Register(T implementation)
    {
        var former = Interlocked.CompareExchange(ref _current, implementation, null);
        Invariant.Check(former is null);
    }
}
