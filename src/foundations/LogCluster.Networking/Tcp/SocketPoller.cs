using System.Collections.Concurrent;
using System.Runtime.InteropServices;

namespace LogCluster.Networking.Tcp;

/// <summary>
/// Learns from epoll(7) which sockets have become ready, and signals them. One thread polls at a time; everything else is thread-safe.
/// Lives as long as the process.
/// </summary>
internal sealed class SocketPoller
{
    private const int EventsMax = 256;
    private const int AddOperation = 1;
    private const uint Readable = 0x1;
    private const uint Writable = 0x4;
    private const uint FailedOrClosed = 0x8 | 0x10;
    private const uint PeerClosed = 0x2000;
    private const uint EdgeTriggered = 1u << 31;

    /// <summary>
    /// The size of <c>struct epoll_event</c> in 32-bit words; it is packed only on x86-64. The event mask comes first, and the socket key
    /// last.
    /// </summary>
    private static readonly int EventWords = RuntimeInformation.ProcessArchitecture == Architecture.X64 ? 3 : 4;

    private readonly int _epoll = Checked(LinuxCalls.EpollCreate(LinuxCalls.CloseOnExec));
    private readonly int _wakeUps = Checked(LinuxCalls.EventCreate(0, LinuxCalls.CloseOnExec));
    private readonly uint[] _events = new uint[EventsMax * EventWords];

    // Not by descriptor: the late event of a closed socket must not reach the next one with its number.
    private readonly ConcurrentDictionary<uint, (Readiness Reading, Readiness Writing)> _sockets = new();
    private uint _lastKey;

    public SocketPoller() => Add(_wakeUps, new Readiness(), new Readiness());

    /// <summary>Watches a socket until it is closed. Returns the key for <see cref="Remove"/>. Throws <see cref="IOException"/>.</summary>
    public unsafe uint Add(int descriptor, Readiness reading, Readiness writing)
    {
        uint key;
        do
        {
            key = Interlocked.Increment(ref _lastKey);
        } while (!_sockets.TryAdd(key, (reading, writing)));

        var wanted = stackalloc uint[EventWords];
        wanted[0] = Readable | Writable | PeerClosed | EdgeTriggered;
        wanted[EventWords - 1] = key;
        if (LinuxCalls.EpollControl(_epoll, AddOperation, descriptor, wanted) == 0)
            return key;
        var failure = Failure();
        Remove(key);
        throw failure;
    }

    public void Remove(uint key) => _sockets.TryRemove(key, out _);

    /// <summary>Interrupts the current blocking <see cref="Poll"/>, or the next call if none is running.</summary>
    public void Wake() => _ = LinuxCalls.EventAdd(_wakeUps, 1);

    /// <summary>Signals the sockets that have become ready since the last call. May return without signalling any socket.</summary>
    public void Poll(bool mayWait)
    {
        var count = LinuxCalls.EpollWait(_epoll, _events, EventsMax, mayWait ? Timeout.Infinite : 0);
        if (count < 0 && !LinuxCalls.WasInterrupted)
            throw Failure();
        for (var at = 0; at < count * EventWords; at += EventWords)
        {
            if (!_sockets.TryGetValue(_events[at + EventWords - 1], out var socket))
                continue;
            var events = _events[at];
            if ((events & (FailedOrClosed | PeerClosed)) != 0)
                socket.Reading.SignalForever();
            else if ((events & Readable) != 0)
                socket.Reading.Signal();
            if ((events & FailedOrClosed) != 0)
                socket.Writing.SignalForever();
            else if ((events & Writable) != 0)
                socket.Writing.Signal();
        }
    }

    private static int Checked(int result) => result >= 0 ? result : throw Failure();

    private static IOException Failure() => new($"Cannot watch sockets: {LinuxCalls.Error}.");
}
