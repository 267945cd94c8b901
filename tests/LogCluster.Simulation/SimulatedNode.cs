using LogCluster.Networking;
using LogCluster.Simulation.Disk;
using LogCluster.Simulation.Net;
using LogCluster.Simulation.Time;

namespace LogCluster.Simulation;

/// <summary>
/// A machine with a disk that survives crashes. All code of its program runs on <see cref="Context"/>, until <see cref="Crash"/> ends it
/// and starts a new context.
/// </summary>
public sealed class SimulatedNode
{
    private readonly SimulatedWorld _world;
    private int _lives;

    internal SimulatedNode(SimulatedWorld world, string name, Random random)
    {
        _world = world;
        Name = Address = name;
        Random = random;
        Begin();
        Disk = new SimulatedDisk(random.Next(), Time) { WentDown = StopAtOnce };
    }

    public string Name { get; }

    /// <summary>Where the machine is in the network. It equals the name until the machine moves.</summary>
    public string Address { get; private set; }

    public Random Random { get; }

    public SimulatedDisk Disk { get; }

    /// <summary>The error of the wall clock. The monotonic clock has none.</summary>
    public TimeSpan ClockSkew { get; set; }

    public SimulatedContext Context { get; private set; } = null!;

    public TimeProvider Time { get; private set; } = null!;

    public INetwork Network => SimulatedNetwork;

    internal SimulatedNetwork SimulatedNetwork { get; private set; } = null!;

    private void Begin()
    {
        Context = new SimulatedContext(_world, (_world.Nodes.Count * 1_000) + _lives++);
        Time = new SimulatedClock(_world, Context, () => ClockSkew);
        SimulatedNetwork = new SimulatedNetwork(_world, this, Context);
    }

    /// <summary>Runs async code in the current context of the node.</summary>
    public Task Run(Func<Task> main)
    {
        var started = new TaskCompletionSource<Task>();
        Context.Post(_ => started.SetResult(main()), null);
        return started.Task.Unwrap();
    }

    /// <summary>The disk crashed during a change, so the whole machine stops: no code that still runs has an effect.</summary>
    private void StopAtOnce()
    {
        _world.Trace($"{Name}: crashed while writing");
        Exit();
    }

    /// <summary>Ends the process, but its writes survive. <see cref="Crash"/> starts the next context.</summary>
    public void Exit()
    {
        Context.End();
        SimulatedNetwork.BreakAll();
    }

    /// <summary>Ends the context and starts a new one, which is idle until <see cref="Run"/>.</summary>
    /// <param name="powerLoss">True if unflushed writes may be lost; false if only the process dies.</param>
    public void Crash(bool powerLoss)
    {
        _world.Trace($"{Name}: {(powerLoss ? "power loss" : "killed")}");
        Context.End();
        SimulatedNetwork.BreakAll();
        Disk.Crash(powerLoss ? SimulatedDiskCrash.PowerLoss : SimulatedDiskCrash.ProcessKill);
        Begin();
    }

    /// <summary>
    /// Gives the machine's name a new address, as a pod gets one. The old address stays silent, and closes no connection. Crash it next.
    /// </summary>
    public void Move()
    {
        _world.Links.Unplug(Address);
        Address += "'";
        _world.Names.Set(Name, Address);
    }

    /// <summary>Pauses the program, like SIGSTOP or a long garbage collection.</summary>
    public void Pause(TimeSpan duration)
    {
        _world.Trace($"{Name}: paused");
        Context.PausedUntil = _world.Now + duration;
    }
}
