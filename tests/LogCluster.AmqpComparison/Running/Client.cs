using LogCluster.AmqpComparison.Wire;

namespace LogCluster.AmqpComparison.Running;

/// <summary>One life of a connection, with its channels. Not thread-safe.</summary>
internal sealed class Client(Run run, int index, int port) : IDisposable
{
    /// <summary>The channel that reads counts. Steps do not use it, because a declaration changes what the empty name means.</summary>
    public const int ObserverNumber = 9;

    private readonly SortedDictionary<int, Channel> _channels = [];

    public Connection Connection { get; } = new(port);

    public int Index => index;

    public char Name => (char)('a' + index);

    public bool IsOpen { get; private set; } = true;

    public List<Channel> Channels =>
        [.. _channels.Where(pair => pair.Key is > 0 and < ObserverNumber && pair.Value.IsOpen).Select(pair => pair.Value)];

    /// <summary>Opens the channel unless it is open.</summary>
    public Channel Open(int number)
    {
        if (_channels.GetValueOrDefault(number) is not { IsOpen: true })
            Unopened(number).Probe("channel.open");
        return _channels[number];
    }

    public Channel Unopened(int number) => _channels[number] = new(run, this, number);

    public void ReadUntil(Func<bool> isReached)
    {
        while (IsOpen && !isReached())
        {
            var (number, method) = Connection.Read();
            if (method.Name is "connection.close" or "connection.close-ok")
                End(method);
            else if (_channels.GetValueOrDefault(number) is { IsOpen: true } channel)
                channel.Receive(method);
            else
                run.Transcript.Received($"{Name}{number}", $"{method} on a closed channel");
        }
    }

    public void Dispose() => Connection.Dispose();

    private void End(Method close)
    {
        run.Transcript.Received($"{Name}0", close);
        IsOpen = false;
        foreach (var channel in _channels.Values)
            channel.IsOpen = false;
        if (close.ExpectsReply)
            Connection.Write(Connection.MethodFrame, 0, Method.Encode("connection.close-ok"));
        try
        {
            Connection.Flush();
        }
        catch (IOException)
        {
            // After a broken frame a server need not wait for the reply.
        }

        Dispose();
    }
}
