using LogCluster.Core;

namespace LogCluster.Amqp10.Sessions;

/// <summary>Allocates channel numbers or link handles. Released numbers are reused, to stay within the client's limit.</summary>
internal sealed class NumberPool
{
    private readonly Stack<ushort> _released = new();
    private ushort _next;

    public ushort Take() => _released.TryPop(out var number) ? number : _next++;

    public void Release(ushort number)
    {
        Invariant.Check(number < _next && _released.Count < _next);
        _released.Push(number);
    }
}
