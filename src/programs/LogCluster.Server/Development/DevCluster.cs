using System.ComponentModel;

namespace LogCluster.Server.Development;

/// <summary>Runs several nodes on this machine. Each is a process, so that a user can kill one and watch the others take over.</summary>
internal static class DevCluster
{
    /// <summary>Runs the nodes, and returns the exit code after all have exited.</summary>
    /// <param name="arguments">Each node gets these arguments. They override the settings of the layout.</param>
    /// <param name="stop">Completes when the nodes must stop cleanly.</param>
    /// <param name="kill">Completes when the nodes must be killed without a clean shutdown.</param>
    public static async Task<int> RunAsync(DevLayout layout, IReadOnlyList<string> arguments, Task stop, Task kill)
    {
        var nodes = new List<DevNode>();
        try
        {
            Directory.CreateDirectory(layout.Directory);
            foreach (var id in layout.Ids)
                nodes.Add(new DevNode(layout, id, arguments));
            var isReady = await WaitUntilReadyAsync(nodes, stop);
            if (!isReady)
                return 0;
            Announce(layout, nodes);
            var running = await WatchAsync(nodes, stop);
            await StopAsync(running, kill);
            return running.Find(node => node.ExitCode != 0) is { } failed
                ? throw new IOException($"Node {failed.Id} did not stop cleanly. {failed.Outcome}")
                : 0;
        }
        catch (Exception e) when (e is IOException or UnauthorizedAccessException or Win32Exception)
        {
            await Console.Error.WriteLineAsync(e.Message);
            return 1;
        }
        finally
        {
            await StopAsync(nodes, kill);
            nodes.ForEach(node => node.Dispose());
        }
    }

    /// <summary>
    /// Waits until all nodes are ready; returns false if a stop signal arrives first. Throws if a node exits, because the others could wait
    /// for it forever.
    /// </summary>
    private static async Task<bool> WaitUntilReadyAsync(List<DevNode> nodes, Task stop)
    {
        await Task.WhenAny([stop, Task.WhenAll(nodes.Select(node => node.Ready)), .. nodes.Select(node => node.Ended)]);
        if (stop.IsCompleted)
            return false;
        if (nodes.Find(node => node.Ended.IsCompleted) is { } failed)
            throw new IOException(
                $"Node {failed.Id} did not start. {failed.Outcome}\nUse --port or --dir to select other ports or another data directory."
            );
        return true;
    }

    private static void Announce(DevLayout layout, List<DevNode> nodes)
    {
        foreach (var node in nodes)
            Console.WriteLine($"Node {node.Id} is process {node.ProcessId}, and logs to {layout.LogOf(node.Id)}");
        Console.WriteLine($"The cluster is ready on {string.Join(',', layout.Ids.Select(layout.AddressOf))} (data in {layout.Directory})");
        Console.WriteLine(layout.Advice);
    }

    /// <summary>Reports each node that ends before <paramref name="stop"/>, and returns the others. Throws if none is left.</summary>
    private static async Task<List<DevNode>> WatchAsync(List<DevNode> nodes, Task stop)
    {
        var running = nodes.ToList();
        while (running.Count > 0)
        {
            await Task.WhenAny([stop, .. running.Select(node => node.Ended)]);
            if (stop.IsCompleted)
                return running;
            var ended = running.First(node => node.Ended.IsCompleted);
            running.Remove(ended);
            Console.WriteLine($"Node {ended.Id} has exited. {ended.Outcome}");
        }

        throw new IOException("All nodes have exited.");
    }

    private static async Task StopAsync(List<DevNode> nodes, Task kill)
    {
        // A terminal sends Ctrl-C to the nodes, too. They count two signals within a second as one.
        nodes.ForEach(node => node.Terminate());
        var ended = Task.WhenAll(nodes.Select(node => node.Ended));
        await Task.WhenAny(ended, kill);
        nodes.ForEach(node => node.Kill());
        await ended;
    }
}
