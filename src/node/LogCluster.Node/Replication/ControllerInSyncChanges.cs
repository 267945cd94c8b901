using LogCluster.Core;
using LogCluster.Node.Controllers;
using LogCluster.Protocol;
using LogCluster.Replication.InSync;
using LogCluster.StateMachines;

namespace LogCluster.Node.Replication;

/// <summary>Proposes ISR changes to the active controller with AlterPartition 3. Thread-safe.</summary>
internal sealed class ControllerInSyncChanges(NodeId self, ImageBrokers brokers, ControllerClient controller) : IInSyncChanges
{
    public async Task<IReadOnlyList<AlterPartitionResult>> ProposeAsync(IReadOnlyList<InSyncProposal> proposals)
    {
        var request = new AlterPartitionRequest
        {
            BrokerId = self.Value,
            BrokerEpoch = brokers.OwnEpoch,
            Topics =
            [
                .. proposals
                    .GroupBy(proposal => proposal.TopicId)
                    .Select(topic => new AlterPartitionRequest.TopicData { TopicId = topic.Key, Partitions = [.. topic.Select(Describe)] }),
            ],
        };
        try
        {
            var response = await controller.AlterPartitionAsync(request);
            if (response.ErrorCode != ErrorCode.None)
                throw new IOException($"The controller rejected the ISR changes: {response.ErrorCode}.");
            var answers = response
                .Topics.SelectMany(topic =>
                    topic.Partitions.Select(partition => (Key: (topic.TopicId, partition.PartitionIndex), partition))
                )
                .ToDictionary(answer => answer.Key, answer => answer.partition);
            return [.. proposals.Select(proposal => AnswerOf(answers.GetValueOrDefault((proposal.TopicId, proposal.Partition))))];
        }
        catch (LeaderUnavailableException e)
        {
            throw new IOException(e.Message, e);
        }
    }

    /// <summary>
    /// Converts a proposal to its wire form. LeaderRecoveryState keeps its default, recovered, because a leader that proposes has recovered
    /// from any unclean election (KIP-704).
    /// </summary>
    private static AlterPartitionRequest.PartitionData Describe(InSyncProposal proposal) =>
        new()
        {
            PartitionIndex = proposal.Partition,
            LeaderEpoch = proposal.LeaderEpoch.Value,
            PartitionEpoch = proposal.PartitionEpoch,
            NewIsrWithEpochs =
            [
                .. proposal.Members.Select(member => new AlterPartitionRequest.BrokerState
                {
                    BrokerId = member.Broker.Value,
                    BrokerEpoch = member.BrokerEpoch,
                }),
            ],
        };

    private static AlterPartitionResult AnswerOf(AlterPartitionResponse.PartitionData? answer) =>
        answer switch
        {
            null => AlterPartitionResult.Refused(ErrorCode.UnknownServerError),
            { ErrorCode: not ErrorCode.None } => AlterPartitionResult.Refused(answer.ErrorCode),
            _ => new AlterPartitionResult(
                ErrorCode.None,
                new LeaderEpoch(answer.LeaderEpoch),
                answer.PartitionEpoch,
                [.. answer.Isr.Select(id => new NodeId(id))]
            ),
        };
}
