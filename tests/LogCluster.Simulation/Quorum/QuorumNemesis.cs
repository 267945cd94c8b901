using LogCluster.Core;
using LogCluster.Replication.Voters;

namespace LogCluster.Simulation.Quorum;

/// <summary>
/// Injects faults into a quorum: partitions, crashes, pauses, resignations, voter changes, lost logs, wiped disks, and old disks that
/// return.
/// </summary>
internal sealed class QuorumNemesis(QuorumWorld world)
{
    private readonly List<(QuorumMachine Machine, QuorumDisk Disk)> _drawer = [];
    private long _nextValue = 1;

    private Random Random => world.Random;

    private QuorumMachine Any => world.Machines[Random.Next(world.Machines.Count)];

    public QuorumMachine? Leader =>
        world.Machines.Where(machine => machine.Node is { IsLeader: true }).MaxBy(machine => machine.Node!.Epoch);

    public void Act()
    {
        switch (Random.Next(40))
        {
            case 0:
                Partition();
                break;
            case 1:
                Block(oneWay: true);
                break;
            case 2 or 3:
                world.UnblockAll();
                break;
            case 4:
                Restart(Any);
                break;
            case 5 when Leader is { } leader:
                Restart(leader);
                break;
            case 6:
                Any.PausedUntilMs = world.NowMs + Random.Next(5_000);
                break;
            case 7:
                Leader?.Do(node => node.Resign(world.NowMs));
                break;
            case 8:
                CrashAll();
                break;
            case 9 when !world.HasStaticVoters:
                RemoveVoter();
                break;
            case 9 or 10 when world.HasStaticVoters:
                Upgrade();
                break;
            case 10 or 11 or 12 when !world.HasStaticVoters:
                AddVoter();
                break;
            case 13 or 14 when world.HasStaticVoters:
                LoseLog();
                break;
            case 13 when !world.HasStaticVoters:
                Wipe();
                break;
            case 14 when !world.HasStaticVoters:
                RestoreOldDisk();
                break;
            case 15 or 16:
                Any.TakeSnapshot();
                break;
            case 17:
                world.NetworkFaults = (Random.Next(100), Random.Next(50), Random.Next(50));
                break;
            case 18:
                world.CrashesPer100000 = Random.Next(300);
                break;
            case 19 or 20:
                CutOffLeader();
                break;
            case 21 when Leader is { } leader:
                Append();
                Restart(leader);
                break;
            default:
                Append();
                break;
        }
    }

    /// <summary>Appends at any machine that believes that it is the leader, even if it is outdated.</summary>
    public void Append()
    {
        var leaders = world.Machines.Where(machine => machine.Node is { IsLeader: true }).ToList();
        if (leaders.Count > 0)
            leaders[Random.Next(leaders.Count)].TryAppend(_nextValue++);
    }

    public bool TryAppendAtLeader() => Leader?.TryAppend(_nextValue++) ?? false;

    private void Partition()
    {
        world.Trace("partition");
        var side = world.Machines.Select(_ => Random.Next(2)).ToArray();
        for (var a = 0; a < side.Length; a++)
        {
            for (var b = 0; b < side.Length; b++)
            {
                if (side[a] != side[b])
                    world.Block(world.Machines[a].Id, world.Machines[b].Id);
            }
        }
    }

    /// <summary>The leader reaches only one other machine, so its appends get half-way.</summary>
    private void CutOffLeader()
    {
        if (Leader is { } leader)
            CutOff(leader, Any);
    }

    /// <summary>Ends all other cuts. If <paramref name="kept"/> is the leader itself, it reaches nobody.</summary>
    public void CutOff(QuorumMachine leader, QuorumMachine kept)
    {
        world.UnblockAll();
        world.Trace($"{leader.Id} reaches {kept.Id} alone");
        foreach (var other in world.Machines.Where(other => other != kept && other != leader))
        {
            world.Block(leader.Id, other.Id);
            world.Block(other.Id, leader.Id);
        }
    }

    private void Block(bool oneWay)
    {
        var (from, to) = (Any.Id, Any.Id);
        world.Trace($"{from} cannot reach {to}");
        world.Block(from, to);
        if (!oneWay)
            world.Block(to, from);
    }

    private void Restart(QuorumMachine machine)
    {
        machine.Crash();
        world.RestartLater(machine);
    }

    private void CrashAll()
    {
        world.Trace("power loss everywhere");
        foreach (var machine in world.Machines)
            Restart(machine);
    }

    private void AddVoter() =>
        Leader?.Do(node =>
        {
            var outsiders = world.Machines.Where(machine => machine.Node is not null && node.Voters.Find(machine.Id) is null).ToList();
            if (outsiders.Count > 0)
                node.TryAddVoter(QuorumWorld.VoterOf(outsiders[Random.Next(outsiders.Count)].Key), world.NowMs);
        });

    /// <summary>
    /// The voters register with the leader, sometimes not all, and the leader writes them to the log (kraft.version 1). The set of voters
    /// stays the same.
    /// </summary>
    private void Upgrade() =>
        Leader?.Do(node =>
        {
            foreach (var machine in world.Machines.Where(machine => node.Voters.Find(machine.Id) is not null && Random.Next(8) > 0))
                node.TryUpdateVoter(QuorumWorld.VoterOf(machine.Key));
            node.TryUpgradeVoters(QuorumWorld.VoterOf(node.Self));
        });

    /// <summary>At least three voters remain, so that one lost disk is never a majority.</summary>
    private void RemoveVoter() =>
        Leader?.Do(node =>
        {
            var voters = node.Voters.Keys.ToList();
            if (voters.Count > 3 && LostVoters(node.Voters, null) == 0)
                node.TryRemoveVoter(voters[Random.Next(voters.Count)]);
        });

    /// <summary>
    /// A voter loses its disk, and the machine returns with an empty one. It never takes the last majority, because no quorum survives
    /// that.
    /// </summary>
    private void Wipe()
    {
        var machine = Any;
        if (!VoterSets().All(voters => voters.Count - LostVoters(voters, machine) >= voters.MajorityCount && voters.Count >= 3))
            return;
        world.MustProgress &= VoterSets().Distinct().Count() == 1;
        machine.Crash();
        _drawer.Add((machine, machine.Disk));
        machine.Replace(new QuorumDisk(Uuid.Random(Random), VoterSet.Empty));
        world.RestartLater(machine);
    }

    /// <summary>A voter loses the files of its log, but knows its votes and where the log ended. A majority keeps its logs.</summary>
    private void LoseLog()
    {
        var machine = Any;
        var voters = machine.Disk.Voters().Latest;
        var damaged = world.Machines.Count(other => voters.Find(other.Id) is not null && (other == machine || other.Disk.HasLostRecords));
        if (voters.Count - damaged < voters.MajorityCount)
            return;
        world.Trace($"{machine.Id} loses its log");
        machine.Crash();
        machine.Disk.LoseLog();
        world.RestartLater(machine);
    }

    /// <summary>All voter sets that some machine uses, or may use again.</summary>
    private IEnumerable<VoterSet> VoterSets() =>
        world.Machines.Select(machine => machine.Disk.Voters().Latest).Where(voters => voters.Count > 0);

    private int LostVoters(VoterSet voters, QuorumMachine? besides) =>
        voters.Keys.Count(key => !world.Machines.Exists(machine => machine != besides && machine.Key == key));

    /// <summary>An operator puts an old disk back into a machine that is not a voter.</summary>
    private void RestoreOldDisk()
    {
        var index = _drawer.FindIndex(old => !VoterSets().Any(voters => voters.Find(old.Machine.Id) is not null));
        if (index < 0)
            return;
        var (machine, disk) = _drawer[index];
        _drawer.RemoveAt(index);
        machine.Crash();
        machine.Replace(disk);
        world.RestartLater(machine);
    }

    /// <summary>An operator removes voters that lost their disks.</summary>
    public void RemoveLostVoter() =>
        Leader?.Do(node =>
        {
            if (
                !world.HasStaticVoters
                && node.Voters.Keys.FirstOrDefault(key => !world.Machines.Exists(machine => machine.Key == key)) is { } lost
                && lost != default
            )
                node.TryRemoveVoter(lost);
        });

    public void RepairAll()
    {
        world.Trace("repaired");
        world.Storm = null;
        world.UnblockAll();
        (world.NetworkFaults, world.CrashesPer100000) = ((0, 0, 0), 0);
        foreach (var machine in world.Machines)
        {
            machine.PausedUntilMs = 0;
            if (machine.Node is null)
                machine.Start();
        }
    }
}
