using LogCluster.Core;
using LogCluster.Core.Waiting;
using LogCluster.Metadata.Controllers;
using LogCluster.Node.Quorum;
using LogCluster.Protocol;
using LogCluster.Replication.Quorum;
using LogCluster.StateMachines;

namespace LogCluster.Node.Controllers;

/// <summary>The controller on this node. It responds only while it is the active one. Thread-safe.</summary>
public sealed class LocalController(
    StateMachineHost<ClusterController> host,
    RaftDriver raft,
    QuorumDescription quorum,
    VoterAdministration voters
)
{
    private const sbyte UncleanElection = 1;

    /// <summary>How often an unclean election checks for the reports of the logs. The wait outlasts one request of the survey.</summary>
    private const int ReportChecksMax = 120;
    private static readonly TimeSpan ReportCheckInterval = TimeSpan.FromMilliseconds(50);

    /// <summary>The offset up to which this controller has applied the metadata log, including uncommitted records.</summary>
    public OffsetMonitor Applied => host.Applied;

    public bool IsActive => raft.IsLeader;

    /// <summary>
    /// Runs a controller command, and completes when its records are committed. Throws <see cref="LeaderUnavailableException"/> if this
    /// controller is not active.
    /// </summary>
    public Task<TReply> RunAsync<TReply>(Func<ClusterController, long, Decision<TReply>> command) => host.ExecuteAsync(command);

    /// <summary>
    /// Elects leaders. An unclean election first waits briefly for the <see cref="LogEndSurvey"/> of the active replicas.
    /// </summary>
    public async Task<ElectLeadersResponse> ElectLeadersAsync(ElectLeadersRequest request)
    {
        for (var i = 0; request.ElectionType == UncleanElection && i < ReportChecksMax; i++)
        {
            if (!await RunAsync<bool>((machine, _) => machine.ExpectsLogReports()))
                break;
            await raft.LeadershipChanges.DelayAsync(ReportCheckInterval);
        }

        return await RunAsync((machine, _) => machine.ElectLeaders(request));
    }

    public DescribeQuorumResponse Describe(DescribeQuorumRequest request) =>
        IsActive ? quorum.Describe(request) : throw new LeaderUnavailableException("This node does not lead the metadata quorum.");

    /// <summary>
    /// Updates feature levels: <c>kraft.version</c> in the quorum, and all others in the metadata. It validates the whole request, then
    /// upgrades the quorum first, so a failure there changes nothing. Kafka also raises <c>kraft.version</c> first, but may then reject the
    /// rest.
    /// </summary>
    public async Task<UpdateFeaturesResponse> UpdateFeaturesAsync(UpdateFeaturesRequest request)
    {
        var upgrades = request.FeatureUpdates.Exists(update =>
            update.Feature == FeatureLevels.KRaftVersionName && update.MaxVersionLevel > raft.Voters.KRaftVersion
        );
        if (upgrades && !request.ValidateOnly)
        {
            var check = new UpdateFeaturesRequest
            {
                TimeoutMs = request.TimeoutMs,
                FeatureUpdates = request.FeatureUpdates,
                ValidateOnly = true,
            };
            var allowed = await RunAsync((machine, _) => machine.UpdateFeatures(check, voters.Level));
            if (allowed.ErrorCode != ErrorCode.None)
                return allowed;
            if (await voters.UpgradeAsync() is { } fault)
                return new()
                {
                    ErrorCode = fault.Code == ErrorCode.NotLeaderOrFollower ? ErrorCode.NotController : fault.Code,
                    ErrorMessage = fault.Message,
                };
        }

        return await RunAsync((machine, _) => machine.UpdateFeatures(request, voters.Level));
    }

    public Task<AddRaftVoterResponse> AddVoterAsync(AddRaftVoterRequest request) => voters.AddAsync(request);

    public Task<RemoveRaftVoterResponse> RemoveVoterAsync(RemoveRaftVoterRequest request) => voters.RemoveAsync(request);

    public Task<UpdateRaftVoterResponse> UpdateVoterAsync(UpdateRaftVoterRequest request) => voters.UpdateAsync(request);

    /// <summary>Fails pending changes of the voters, so that they do not delay a stop.</summary>
    public void AbortVoterChanges() => voters.Abort();
}
