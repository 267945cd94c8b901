using LogCluster.Amqp10.Wire;
using LogCluster.Core;
using LogCluster.Core.Buffers;

namespace LogCluster.Amqp10.Sessions;

/// <summary>
/// Limits the memory of a session's unprocessed transfers (section 2.5.6). Link credit cannot do that, because it ignores message sizes.
/// The window closes when the session uses as much transfer memory as it leaves free.
/// <para>
/// A close overtakes the transfers that a client buffers for lack of window. The window therefore allows a burst of small messages even
/// if as many full frames would not fit, and shrinks if the frames turn out to be large.
/// </para>
/// </summary>
/// <param name="budget">The user's share of the transfer memory.</param>
internal sealed class SessionWindow(uint firstId, MemoryBudget budget)
{
    /// <summary>Limits a window to 1/N of the free memory, because other sessions have windows too.</summary>
    private const int BudgetParts = 3;

    /// <summary>The smallest window of a session that has no waiting deliveries.</summary>
    private const int IdleFramesMin = 16;

    /// <summary>The window for small frames. It is renewed before fewer than 1,000 remain.</summary>
    private const int BurstFrames = 1_280;

    private const int AveragedFrames = 32;

    /// <summary>The handles of the links that are in the middle of a delivery. The window stays open until it is complete.</summary>
    private readonly HashSet<uint> _incomplete = [];
    private uint _remaining;
    private long _averageFrameBytes = 1;
    private bool _isExceeded;

    public uint NextId { get; private set; } = firstId;

    /// <summary>The memory of the complete deliveries that wait in the session's links.</summary>
    public long WaitingBytes { get; set; }

    /// <summary>Whether the client must get a flow, because its window is much smaller or larger than the memory allows.</summary>
    public bool NeedsRenewal => _isExceeded || AffordableFrames > _remaining + (_remaining / 4) || IsTooLarge;

    private bool IsTooLarge => WaitingBytes > 0 && _remaining > (2 * AffordableFrames) + IdleFramesMin;

    private uint AffordableFrames
    {
        get
        {
            var bytes = (budget.FreeBytes - WaitingBytes) / BudgetParts;
            var frames = Math.Max(bytes / Amqp10Framing.FrameBytesMax, Math.Min(BurstFrames, bytes / _averageFrameBytes));
            return (uint)Math.Max(frames, WaitingBytes == 0 ? IdleFramesMin : Math.Min(1, _incomplete.Count));
        }
    }

    /// <summary>Counts a transfer frame. It may exceed a window that has shrunk, and then only the memory budget limits it.</summary>
    /// <param name="completed">The delivery that the frame completes, or null.</param>
    public void OnTransfer(uint handle, IncomingDelivery? completed)
    {
        var bytes = Math.Clamp(completed?.MemoryBytes ?? long.MaxValue, 1, Amqp10Framing.FrameBytesMax);
        _averageFrameBytes += (bytes - _averageFrameBytes) / AveragedFrames;
        _isExceeded |= _remaining == 0;
        (NextId, _remaining) = (NextId + 1, _remaining - Math.Min(_remaining, 1));
        if (completed is not null)
            _incomplete.Remove(handle);
        else
            _incomplete.Add(handle);
    }

    public void OnDetach(uint handle) => _incomplete.Remove(handle);

    /// <summary>Returns the number of frames to advertise from <see cref="NextId"/> on.</summary>
    public uint Renew()
    {
        Invariant.Check(WaitingBytes >= 0);
        _isExceeded = false;
        return _remaining = IsTooLarge ? AffordableFrames : Math.Max(_remaining, AffordableFrames);
    }
}
